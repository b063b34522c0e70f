use super::*;

const ROOM: RoomKey = RoomKey(1);

/// Replicas whose announcements take a second to arrive.
struct Site {
    replicas: Vec<Meetings>,
    in_transit: Vec<Announcement>,
    now: Timestamp,
    pinned_at: Timestamp,
    counted: u64,
}

impl Site {
    fn new(replicas: u32) -> Self {
        let now = Timestamp(1_000_000);
        let replicas = (0..replicas).map(|tag| Meetings::new(now, tag)).collect();
        Self { replicas, in_transit: Vec::new(), now, pinned_at: now, counted: 0 }
    }

    /// Lets time pass while the room has participants on these replicas. Returns the total number of meetings.
    fn run(&mut self, seconds: u32, occupied: &[usize]) -> u64 {
        for _ in 0..seconds {
            self.now = self.now + Duration::from_secs(1);
            let arrived = std::mem::take(&mut self.in_transit);

            for (index, replica) in self.replicas.iter_mut().enumerate() {
                arrived.iter().for_each(|announcement| replica.merge(announcement.clone(), self.now));
                let rooms = occupied.contains(&index).then_some(ROOM).into_iter();
                let (started, announcement) = replica.update(rooms, |_| Some(self.pinned_at), self.now);

                self.counted += started;
                self.in_transit.push(announcement);
            }
        }
        self.counted
    }

    /// Replaces a replica with a new process, which learns the meetings from the others.
    fn restart(&mut self, index: usize) {
        self.replicas[index] = Meetings::new(self.now, 100 + self.replicas[index].tag);
        self.in_transit = self.replicas.iter().map(|replica| replica.announce_all(self.now)).collect();
    }
}

#[test]
fn short_visits_are_no_meeting() {
    let mut site = Site::new(2);
    for _ in 0..5 {
        site.run(9, &[0, 1]);
        assert_eq!(site.run(5, &[]), 0);
    }
}

#[test]
fn meeting_is_counted_once_whenever_it_reaches_the_second_replica() {
    for lead in 0..20 {
        for first in [0, 1] {
            let mut site = Site::new(3);
            site.run(lead, &[first]);
            assert_eq!(site.run(300, &[0, 1]), 1, "replica {first} leads by {lead} s");
        }
    }
}

#[test]
fn meeting_outlasts_an_interruption_but_not_a_break() {
    let mut site = Site::new(2);
    site.run(600, &[0]);
    site.run(90, &[]);
    assert_eq!(site.run(60, &[1]), 1);

    site.run(125, &[]);
    assert!(site.replicas.iter().all(|replica| replica.running.is_empty()));
    assert_eq!(site.run(60, &[0]), 2);
}

#[test]
fn rollout_counts_each_meeting_once() {
    for age in 1..40 {
        let mut site = Site::new(2);
        site.run(age, &[0, 1]);
        // A replica that stops just before it would count a meeting loses it.
        if site.replicas[0].running.values().any(|meeting| meeting.count_at.is_some()) {
            continue;
        }

        site.restart(0);
        site.run(8, &[1]);
        if site.replicas[1].running.values().any(|meeting| meeting.count_at.is_some()) {
            site.run(3, &[1]);
        }
        site.restart(1);
        assert_eq!(site.run(60, &[0]), 1, "the meeting was {age} s old");
    }
}

#[test]
fn only_replica_counts_no_meeting_again_after_its_restart() {
    for age in [5, 600] {
        let mut site = Site::new(1);
        site.run(age, &[0]);
        site.restart(0);
        site.run(5, &[]);
        assert_eq!(site.run(60, &[0]), 1, "the meeting was {age} s old");

        site.run(125, &[]);
        assert_eq!(site.run(60, &[0]), 2, "the next meeting has the same pin");
    }
}

#[test]
fn meetings_are_bounded() {
    let mut meetings = Meetings::new(Timestamp(0), 0);
    let rooms = || (0..=MAX_MEETINGS as u128).map(RoomKey);
    let counted: u64 =
        [0, 10, 13].map(|second| meetings.update(rooms(), |_| None, Timestamp(second * 1000)).0).iter().sum();
    assert_eq!(counted, MAX_MEETINGS as u64);

    let other = vec![(RoomKey(u128::MAX), (Timestamp(0), 1), 60)];
    meetings.merge(Announcement { watched_since: Timestamp(0), meetings: other }, Timestamp(13_000));
    assert_eq!(meetings.running.len(), MAX_MEETINGS);
}
