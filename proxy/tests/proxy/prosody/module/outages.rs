//! Random sequences after a failure: whoever was inside gets back in with its role, and nobody else does.

use rand::{RngExt, rngs::StdRng, seq::IndexedRandom};
use serde_json::json;

use super::{
    scripted::{GENERATION, Shard},
    site::{IN_LOBBY, MODERATOR, NEEDS_PASSWORD, PARTICIPANT, Person},
    stage::{Exit, Link, Lock, Stage, run_seeds, start_shard},
};

/// The first two are never kicked or demoted, and every failure hits one of them.
const CAST: [(&str, &str); 4] = [("ann", MODERATOR), ("bob", PARTICIPANT), ("cat", MODERATOR), ("dan", PARTICIPANT)];
/// Seconds for which Jitsi's Prosody keeps a session without a connection.
const SESSION_TIMEOUT: u32 = 60;

#[derive(Clone, Copy, Debug)]
enum Outage {
    /// A proxy that is killed or stopped closes its sockets, and one whose machine vanishes leaves them open.
    OnlyProxy {
        exit: Exit,
        seconds: u32,
    },
    OneReplica {
        exit: Exit,
        hits: [bool; 4],
    },
    Jicofo,
    Bridges,
    Shard,
}

impl Outage {
    fn random(random: &mut StdRng) -> Self {
        let exit = *[Exit::ClosedSocket, Exit::Silence].choose(random).unwrap();
        let hits_host = random.random();

        match random.random_range(0..10) {
            0..5 => Self::OnlyProxy { exit, seconds: *[5, 28, 72, 280].choose(random).unwrap() },
            5..7 => Self::OneReplica { exit, hits: [hits_host, !hits_host, random.random(), random.random()] },
            7 => Self::Jicofo,
            8 => Self::Bridges,
            _ => Self::Shard,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Inside,
    /// The failure has taken the participant out, and the room waits for it.
    Expected,
    Left,
    /// The participant has left in the presence of a moderator.
    Dismissed,
    Kicked,
}

struct Browser {
    name: &'static str,
    role: &'static str,
    link: Link,
    state: State,
    page: Option<Person>,
    /// The page from before the failure, while its session is still in the room.
    ghost: Option<Person>,
}

struct Run<'a> {
    shard: &'a Shard,
    stage: Stage,
    refusal: &'static str,
    browsers: Vec<Browser>,
    trace: &'a mut Vec<String>,
}

impl<'a> Run<'a> {
    async fn start(shard: &'a Shard, room: &str, random: &mut StdRng, trace: &'a mut Vec<String>) -> Self {
        let mut stage = Stage::new(&shard.prosody, room).await;
        let mut browsers = Vec::new();
        let (lock, refusal) = *[(Lock::Password, NEEDS_PASSWORD), (Lock::Lobby, IN_LOBBY)].choose(random).unwrap();
        let site_link = *Link::ALL.choose(random).unwrap();
        *trace = vec![format!("{room} with a {lock:?}")];

        for (name, role) in CAST {
            let link = if random.random_ratio(1, 4) { *Link::ALL.choose(random).unwrap() } else { site_link };
            trace.push(format!("{name} is a {role} by {link:?}"));

            let (page, _) = stage.open(name, link, "").await;
            assert!(role != MODERATOR || stage.admin.affiliate(&page, "owner").await);
            browsers.push(Browser { name, role, link, state: State::Inside, page: Some(page), ghost: None });
        }

        stage.lock(lock).await;
        Self { shard, stage, refusal, browsers, trace }
    }

    async fn fail(&mut self, failure: Outage) {
        self.trace.push(format!("{failure:?}"));

        match failure {
            Outage::OnlyProxy { exit, seconds } => self.lose_only_proxy(exit, seconds).await,
            Outage::OneReplica { exit, hits } => {
                self.cut(exit, hits).await;
                self.stage.lose_replica(self.shard).await;
                for page in self.browsers.iter_mut().filter_map(|browser| browser.page.as_mut()) {
                    page.catch_up().await;
                }
            }
            Outage::Jicofo | Outage::Bridges => {
                let command = if matches!(failure, Outage::Jicofo) { "stop" } else { "lose-bridges" };
                self.stage.admin.tell_jicofo(command).await;
                self.cut(Exit::FailedCall, [true; 4]).await;
            }
            Outage::Shard => self.restore_from_record().await,
        }

        let occupants = self.stage.describe().await;
        for browser in &mut self.browsers {
            browser.ghost.take_if(|ghost| !occupants.contains(&ghost.name));
        }
    }

    /// The host goes last, because connections that break together leave Jicofo no time to promote anybody.
    async fn cut(&mut self, exit: Exit, hits: [bool; 4]) {
        for (browser, _) in self.browsers.iter_mut().zip(hits).rev().filter(|(_, is_hit)| *is_hit) {
            browser.state = State::Expected;
            browser.ghost = browser.page.take();

            // A client that can resume does not learn of the failed call, because the module disconnects it first.
            let ghost = browser.ghost.as_mut().unwrap();
            if exit == Exit::FailedCall && browser.link == Link::Resumable {
                ghost.client.wait_for_disconnect().await;
                self.stage.settle().await;
            } else {
                self.stage.leave(ghost, exit).await;
            }
        }

        // Jicofo replaces moderators whose sessions end before the module can know of a failure.
        if exit != Exit::ClosedSocket || self.browsers[0].link != Link::WebSocket {
            return;
        }

        let occupants = self.stage.describe().await;
        for browser in &mut self.browsers {
            let page = browser.page.as_ref().or(browser.ghost.as_ref()).unwrap();
            if occupants.contains(&format!("{}={MODERATOR}", page.name)) {
                browser.role = MODERATOR;
            }
        }
    }

    async fn lose_only_proxy(&mut self, exit: Exit, seconds: u32) {
        let mut replica = self.shard.replica.lock().await;
        self.cut(exit, [true; 4]).await;

        for second in 1..=seconds {
            self.stage.admin.control("run", "1").await;
            self.stage.admin.control("sweep", "").await;
            if second == SESSION_TIMEOUT {
                self.expire_ghosts().await;
            }
        }
        replica.restart().await;
    }

    /// Makes the shard forget the meeting, and receive its record as if from another shard.
    async fn restore_from_record(&mut self) {
        let name = self.stage.admin.client.room.clone();
        let room = self.shard.room(&name);
        let mut record = room.record().await;
        record["state"] = record["state"].to_string().into();
        record["generation"] = GENERATION.into();

        self.stage.end().await;
        self.cut(Exit::Silence, [true; 4]).await;
        room.answer(json!({"pinned": true, "record": record})).await;
        assert_eq!(self.stage.attempt("stranger").await, self.refusal);
        room.answer(json!({"pinned": true})).await;
    }

    async fn expire_ghosts(&mut self) {
        for ghost in self.browsers.iter_mut().filter_map(|browser| browser.ghost.take()) {
            self.stage.expire(&ghost).await;
        }
    }

    fn inside(&self) -> impl Iterator<Item = &Browser> {
        self.browsers.iter().filter(|browser| browser.state == State::Inside)
    }

    fn has_ended(&self) -> bool {
        !self.browsers.iter().any(|it| matches!(it.state, State::Inside | State::Expected) || it.ghost.is_some())
    }

    async fn enter(&mut self, n: usize) {
        let is_empty = self.inside().next().is_none();
        let browser = &mut self.browsers[n];
        self.trace.push(format!("{} ({:?}) opens a page", browser.name, browser.state));
        let has_seat = match browser.state {
            State::Expected | State::Left => true,
            State::Dismissed => is_empty,
            State::Inside | State::Kicked => false,
        };

        let (mut page, result) = self.stage.open(browser.name, browser.link, "").await;
        assert_eq!(result, if has_seat { browser.role } else { self.refusal }, "{}", browser.name);
        if has_seat {
            browser.state = State::Inside;
            browser.page = Some(page);
        } else {
            self.stage.leave(&mut page, Exit::Unload).await;
        }
    }

    async fn leave(&mut self, n: usize, exit: Exit) {
        let has_moderator = self.inside().any(|browser| browser.role == MODERATOR);
        let browser = &mut self.browsers[n];
        let Some(mut page) = browser.page.take() else { return };

        self.trace.push(format!("{} leaves: {exit:?}", browser.name));
        self.stage.leave(&mut page, exit).await;
        self.stage.expire(&page).await;
        browser.state = if has_moderator && browser.role != MODERATOR { State::Dismissed } else { State::Left };
    }

    /// Kicks or demotes a browser's page, or its old session if it has not returned.
    async fn punish(&mut self, n: usize, removal: Option<Exit>) {
        let browser = &mut self.browsers[n];
        let target = if browser.state == State::Expected { &mut browser.ghost } else { &mut browser.page };
        let Some(page) = target else { return };

        if let Some(exit) = removal {
            self.trace.push(format!("{} is removed: {exit:?}", page.name));
            self.stage.leave(page, exit).await;
            *target = None;
            browser.state = State::Kicked;
        } else {
            self.trace.push(format!("{} is demoted", page.name));
            assert!(self.stage.admin.affiliate(page, "member").await);
            browser.role = PARTICIPANT;
        }
    }

    async fn step(&mut self, random: &mut StdRng) {
        let n = random.random_range(0..CAST.len());

        match random.random_range(0..12) {
            0..5 => self.enter(n).await,
            5..9 => match *Exit::ALL.choose(random).unwrap() {
                exit @ (Exit::Kick | Exit::Ban) => self.punish(2 + n % 2, Some(exit)).await,
                // Jicofo replaces a host who goes to a breakout room, with or without a failure.
                Exit::Switch => self.leave(n.max(1), Exit::Switch).await,
                exit => self.leave(n, exit).await,
            },
            9 => self.punish(2, None).await,
            _ => {
                let Some(ghost) = self.browsers[n].ghost.take() else { return };
                self.trace.push(format!("{} expires", ghost.name));
                self.stage.expire(&ghost).await;
            }
        }
    }

    /// Ends the meeting for all, or lets everybody return and hang up. Neither may leave a lock or a role behind.
    async fn finish(&mut self, ends_for_all: bool) {
        if ends_for_all && self.inside().next().is_some() {
            self.trace.push("the meeting is ended for all".into());
            self.stage.end().await;
        } else {
            for n in 0..CAST.len() {
                if self.browsers[n].state == State::Expected {
                    self.enter(n).await;
                }
                self.leave(n, Exit::HangUp).await;
            }
        }

        self.trace.push("the next meeting starts".into());
        self.expire_ghosts().await;
        assert_eq!(self.stage.attempt("ann").await, PARTICIPANT);
    }
}

#[test]
#[ignore = "needs Prosody: make test-all"]
fn random_sequences_after_a_failure_admit_exactly_those_who_were_inside() {
    run_seeds(4, async |random, trace| {
        let shard = start_shard().await;

        for round in 0..4 {
            let mut run = Run::start(&shard, &format!("room{round}"), random, trace).await;
            run.fail(Outage::random(random)).await;
            assert_eq!(run.stage.attempt("stranger").await, run.refusal);

            for _ in 0..24 {
                if !run.has_ended() {
                    run.step(random).await;
                }
            }
            run.finish(random.random_ratio(1, 3)).await;
        }
    });
}
