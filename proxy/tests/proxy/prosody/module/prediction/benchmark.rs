//! The cost of the status with many participants. `loadtest/README.md` has the method.

use std::{
    env,
    time::{Duration, Instant},
};

use futures_util::{StreamExt, stream};
use testkit::cpu_time;
use tokio::time::sleep;

use crate::{
    health::run,
    prosody::module::site::{CURRENT, KEY, Site, Versions},
    support::{proxy::client, raise_file_limit},
};

const ROOMS: usize = 2000;
const ROOM_SIZE: usize = 5;
const DURATION: Duration = Duration::from_secs(60);

#[tokio::test]
#[ignore = "a benchmark that takes 4 minutes"]
async fn status_with_ten_thousand_participants() {
    raise_file_limit(16_384);
    let program = env::var("ROOMPIN_PROXY").unwrap_or_else(|_| CURRENT.proxy.into());
    let versions = Versions { proxy: &program, ..CURRENT };
    let edit = |configuration| format!("muc_room_cache_size = {ROOMS}\n{configuration}");
    let site = Site::launch([Some(KEY); 2], versions, "", edit, |_| {}).await;
    let proxy = site.cluster.proxy(0);

    let enter = async |n| {
        let mut person = site.person(n % 2, &format!("p{n}"), &format!("room{}", n / ROOM_SIZE)).await;
        person.enter("").await;
        person
    };
    let people: Vec<_> = stream::iter(0..ROOMS * ROOM_SIZE).map(enter).buffer_unordered(20).collect().await;

    for _ in 0..5 {
        sleep(Duration::from_secs(2)).await;
        let started = Instant::now();
        let (_, status) = run(proxy, "ctl status").await;

        println!("ctl status: {:.2} s", started.elapsed().as_secs_f64());
        assert!(status.contains(&format!("{0} of {0} participants would continue", people.len())), "{status}");
    }

    let of_both = || [0, 1].map(|n| cpu_time(site.cluster.proxy(n).process.id()).unwrap()).iter().sum::<Duration>();
    let measure = async |label| {
        let before = of_both();
        sleep(DURATION).await;
        let used = of_both() - before;
        println!("{label}: {:.1} % of a core", 100.0 * used.div_duration_f64(DURATION));
    };
    measure("without a page").await;

    let mut page = client().get(proxy.admin_url("/v1/stream")).timeout(2 * DURATION).send().await.unwrap();
    tokio::select! {
        () = measure("with a page") => {}
        () = async { while page.chunk().await.unwrap().is_some() {} } => panic!("the page's stream has ended"),
    }
}
