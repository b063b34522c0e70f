//! If nothing fails on the server's side, a room opens and closes as it does in a Prosody without the module.

use rand::{RngExt, rngs::StdRng, seq::IndexedRandom};

use super::{
    scripted::Shard,
    site::{IN_LOBBY, MODERATOR, PARTICIPANT, Person},
    stage::{Exit, Link, Lock, Stage, run_seeds, start_shard, with_admin},
};
use crate::support::Prosody;

const BROWSERS: [&str; 3] = ["ann", "bob", "eve"];

#[derive(Clone, Copy, Debug)]
enum Step {
    /// A browser opens a page, perhaps a second one. If it is invited, it knows the password and is admitted.
    Enter {
        browser: &'static str,
        link: Link,
        is_invited: bool,
    },
    /// The number selects one of the pages that are inside.
    Leave(usize, Exit),
    Lock(Lock),
    /// The oldest session whose page has left ends.
    Expire,
    Wait(u32),
    End,
}

impl Step {
    fn random(random: &mut StdRng) -> Self {
        match random.random_range(0..24) {
            0..8 => Self::Enter {
                browser: BROWSERS.choose(random).unwrap(),
                link: *Link::ALL.choose(random).unwrap(),
                is_invited: random.random(),
            },
            8..15 => Self::Leave(random.random_range(0..6), *Exit::ALL.choose(random).unwrap()),
            15..19 => Self::Lock(*[Lock::Password, Lock::Lobby].choose(random).unwrap()),
            19..22 => Self::Expire,
            22 => Self::Wait(*[5, 28, 72, 400].choose(random).unwrap()),
            _ => Self::End,
        }
    }
}

struct Run {
    stage: Stage,
    inside: Vec<Person>,
    gone: Vec<Person>,
}

impl Run {
    async fn new(prosody: &Prosody, room: &str) -> Self {
        Self { stage: Stage::new(prosody, room).await, inside: Vec::new(), gone: Vec::new() }
    }

    async fn enter(&mut self, browser: &str, link: Link, is_invited: bool) -> String {
        let (mut page, mut result) = self.stage.open(browser, link, if is_invited { "secret" } else { "" }).await;
        if result == IN_LOBBY && is_invited {
            assert!(self.stage.admin.affiliate(&page, "member").await);
            result = page.enter("").await;
            self.stage.settle().await;
        }

        if [MODERATOR, PARTICIPANT].contains(&result.as_str()) {
            self.inside.push(page);
        }
        result
    }

    /// Returns the step's result, and the state of the room afterwards.
    async fn apply(&mut self, step: Step) -> [String; 2] {
        let mut result = String::new();

        match step {
            Step::Enter { browser, link, is_invited } => result = self.enter(browser, link, is_invited).await,
            Step::Wait(seconds) => self.stage.admin.control("skip", &seconds.to_string()).await,
            Step::Expire if self.gone.is_empty() => {}
            Step::Expire => self.stage.expire(&self.gone.remove(0)).await,
            Step::Leave(..) | Step::Lock(_) | Step::End if self.inside.is_empty() => {}
            Step::Leave(n, exit) => {
                let mut page = self.inside.remove(n % self.inside.len());
                self.stage.leave(&mut page, exit).await;
                self.gone.push(page);
            }
            Step::Lock(lock) => self.stage.lock(lock).await,
            Step::End => {
                self.stage.end().await;
                self.inside.clear();
            }
        }
        [result, self.stage.describe().await]
    }
}

/// Starts a Prosody with the module, and one without it.
async fn start_both() -> (Shard, Prosody) {
    let edit = |it: String| {
        format!("test_without_roompin = true\n{}", with_admin(&it).replace("\"roompin\"", "'test_control'"))
    };
    tokio::join!(start_shard(), Prosody::as_jitsi("plain", Prosody::MODULE, None, edit))
}

async fn compare((shard, plain): &(Shard, Prosody), room: &str, steps: &[Step], trace: &mut Vec<String>) {
    let mut with = Run::new(&shard.prosody, room).await;
    let mut without = Run::new(plain, room).await;

    for &step in steps {
        trace.push(format!("{step:?}"));
        let (actual, expected) = tokio::join!(with.apply(step), without.apply(step));
        assert_eq!(actual, expected, "{step:?} in {room}, with and without the module");
    }
}

#[test]
#[ignore = "needs Prosody: make test-all"]
fn random_sequences_have_the_same_results_as_without_the_module() {
    run_seeds(8, async |random, trace| {
        let steps: Vec<_> = (0..80).map(|_| Step::random(random)).collect();
        compare(&start_both().await, "board", &steps, trace).await;
    });
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn last_participant_leaves_no_lock_and_no_seat_however_it_leaves() {
    let servers = start_both().await;

    for link in Link::ALL {
        for exit in Exit::ALL {
            let enter = Step::Enter { browser: "ann", link, is_invited: false };
            let steps = [enter, Step::Lock(Lock::Lobby), Step::Leave(0, exit), enter, Step::Expire, enter];
            compare(&servers, &format!("{link:?}-{exit:?}").to_lowercase(), &steps, &mut Vec::new()).await;
        }
    }
}
