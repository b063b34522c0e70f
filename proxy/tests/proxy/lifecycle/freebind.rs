//! `front.freebind`: listening on addresses that the machine does not hold yet.

use std::{process::Command, time::Duration};

use tokio::net::TcpStream;

use crate::{
    media::namespace::isolated,
    support::{
        TestProxy,
        proxy::config_for_shards,
        require, stub,
        wire::{Wire, get},
    },
};

#[tokio::test]
#[ignore = "needs user namespaces: make test-all"]
async fn addresses_are_bound_before_the_machine_holds_them() {
    isolated(&[], async {
        let stub = stub("s1").await;
        let addresses = ["192.0.2.10:80", "[2001:db8::10]:80"];
        let config = config_for_shards(
            &[("s1", stub.addr)],
            &format!(
                "listen: {addresses:?}\n\
                 media: {{listen: \"192.0.2.10:10000\", bridges: {{static: [{{name: first, address: \"127.0.0.1:10001\"}}]}}}}\n"
            ),
        );
        let mut refused = TestProxy::launch(&config);
        assert!(!refused.process.wait(Duration::from_secs(60)).await.success());
        assert!(refused.process.log().contains("front.freebind"), "the error names the setting");

        let _proxy = TestProxy::start(&format!("{config}front: {{freebind: true}}\n")).await;
        for command in ["address add 192.0.2.10/32 dev lo", "address add 2001:db8::10/128 dev lo nodad"] {
            assert!(Command::new(require("ip", "iproute2")).args(command.split(' ')).status().unwrap().success());
        }
        for address in addresses {
            assert_eq!(Wire::new(TcpStream::connect(address).await.unwrap()).request(get("/")).await.status, 200);
        }
    })
    .await;
}
