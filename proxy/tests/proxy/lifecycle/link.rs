//! `roompin-proxy link`, which serves a Compose host's ports on its private address.

use std::{io, process::Command, time::Duration};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpSocket},
};

use crate::{
    media::namespace::{isolated, shell},
    support::{Process, until},
};

/// Sends a message from the address `source`, closes that direction, and returns the response.
async fn exchange(source: &str, port: u16) -> io::Result<String> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(format!("{source}:0").parse().unwrap())?;
    let mut stream = socket.connect(([192, 0, 2, 11], port).into()).await?;

    stream.write_all(b"hello").await?;
    stream.shutdown().await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await.map(|_| response)
}

#[tokio::test]
#[ignore = "needs user namespaces: make test-all"]
async fn link_starts_before_its_address_exists_and_admits_only_the_listed_hosts() {
    isolated(&["address add 192.0.2.12/32 dev lo", "address add 192.0.2.13/32 dev lo"], async {
        let server = TcpListener::bind("127.0.0.1:8481").await.unwrap();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = server.accept().await {
                let mut request = Vec::new();
                stream.read_to_end(&mut request).await.unwrap();
                stream.write_all(&request).await.unwrap();
            }
        });

        let mut command = Command::new(env!("CARGO_BIN_EXE_roompin-proxy"));
        command.args(["link", "--address", "192.0.2.11", "192.0.2.12:8481", "192.0.2.13:7946"]);
        let mut link = Process::start("link", tempfile::tempdir().unwrap(), command);
        until("the port", async || shell("ss --listening --tcp --numeric").contains("192.0.2.11:8481")).await;

        shell("ip address add 192.0.2.11/32 dev lo");
        assert_eq!(exchange("192.0.2.12", 8481).await.unwrap(), "hello");
        assert!(exchange("192.0.2.13", 8481).await.is_err(), "this host is listed for another port");
        assert!(exchange("192.0.2.13", 7946).await.is_err(), "nothing listens behind this port");

        link.signal("TERM");
        assert!(link.wait(Duration::from_secs(10)).await.success());
    })
    .await;
}
