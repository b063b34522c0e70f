//! The modules of a Compose pair exchange their accounts.

use std::{collections::BTreeSet, fs, path::PathBuf, process::Command, time::Duration};

use serde_json::{Value, json};

use crate::{
    prosody::{
        address::service_url,
        session::{Session, Transport},
    },
    support::{Prosody, poll_until, proxy::client, until},
};

/// What `prosodyctl register` stores for the password `any`, which the tests' clients use.
const ACCOUNT: &str = r#"return {
    salt = "b7e551cf-789d-4a9d-9c67-a4df8471e70c"; iteration_count = 10000;
    server_key = "9eef4bc355908b3e1405be90ddb7bf7587c820bc"; stored_key = "e91e57c36899050eda973497971ea54309731bfa";
}"#;

struct Host(Prosody);

impl Host {
    async fn start(name: &str, accounts: &[&str]) -> Self {
        let edit = |text: String| text.replace("\"anybody\"", "'internal_hashed'; storage = 'internal'");
        let host = Self(Prosody::as_jitsi(name, Prosody::MODULE, Some(&"k".repeat(32)), edit).await);
        for name in accounts {
            host.register(name);
        }
        host
    }

    fn directory(&self) -> PathBuf {
        self.0.process.directory().join("data/meet%2etest/accounts")
    }

    fn file(&self, name: &str) -> PathBuf {
        self.directory().join(format!("{name}.dat"))
    }

    fn register(&self, name: &str) {
        fs::create_dir_all(self.directory()).unwrap();
        self.run(&format!("cat >new <<'END'\n{ACCOUNT}\nEND\nmv new accounts/{name}.dat"));
    }

    /// Runs a script in the directory that contains `accounts`.
    fn run(&self, script: &str) {
        let status = Command::new("sh").args(["-ec", script]).current_dir(self.directory().parent().unwrap()).status();
        assert!(status.unwrap().success(), "{script}");
    }

    fn names(&self) -> BTreeSet<String> {
        let files = fs::read_dir(self.directory()).into_iter().flatten().flatten();
        files.filter_map(|file| Some(file.file_name().to_str()?.strip_suffix(".dat")?.to_owned())).collect()
    }

    async fn admits(&self, user: &str) -> bool {
        let url = service_url(&self.0.base(), "/xmpp-websocket", None);
        match Session::connect(Transport::WebSocket, &url, Some(user), async {}).await {
            Ok(_) => true,
            Err(error) if format!("{error:#}").contains("not-authorized") => false,
            Err(error) => panic!("{user}: {error:#}"),
        }
    }

    async fn report(&self) -> Value {
        let request = client().get(format!("{}/http-bind", self.0.base())).header("roompin-feed", "pairing");
        serde_json::from_slice(&request.send().await.unwrap().bytes().await.unwrap()).unwrap()
    }

    async fn until_reported(&self, is_current: bool, cause: &str) -> Value {
        let has_cause = |it: &Value| it["findings"][0]["cause"].as_str().is_some_and(|text| text.contains(cause));
        poll_until(cause, async || self.report().await, |it| it["is_current"] == is_current && has_cause(it)).await
    }

    async fn restart(&mut self) {
        self.0.process.restart();
        self.0.ready().await;
    }
}

async fn pair(of_first: &[&str], of_second: &[&str]) -> [Host; 2] {
    connect(tokio::join!(Host::start("a", of_first), Host::start("b", of_second)).into()).await
}

async fn connect(hosts: [Host; 2]) -> [Host; 2] {
    assert_eq!(hosts[0].report().await, Value::Null, "a single host reports nothing");

    for (own, other) in [(0, 1), (1, 0)] {
        let peer = json!({"url": format!("{}/http-bind", hosts[other].0.base()), "is_first": own == 0});
        fs::write(hosts[own].0.key_file().with_file_name("peer.json"), peer.to_string()).unwrap();
    }
    hosts
}

/// Waits until both hosts have exactly these accounts, and get new rooms.
async fn until_both_have(hosts: &[Host; 2], names: &[&str]) {
    let expected = (names.iter().map(ToString::to_string).collect(), json!({"is_current": true, "findings": []}));
    for host in hosts {
        poll_until("the accounts", async || (host.names(), host.report().await), |actual| *actual == expected).await;
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn account_is_added_changed_and_deleted_on_either_host() {
    let hosts = pair(&["ann", "bob", "eve"], &[]).await;
    let [first, second] = &hosts;
    until_both_have(&hosts, &["ann", "bob", "eve"]).await;
    assert!(second.admits("ann").await);
    let copy = fs::read_to_string(second.file("ann")).unwrap();
    assert!(copy.contains("= 10000;"), "SCRAM needs an integer: {copy}");

    first.register("cat");
    second.register("dan");
    first.run("rm accounts/ann.dat");
    second.run("rm accounts/bob.dat; sed -i s/e91e/0000/ accounts/eve.dat");
    until_both_have(&hosts, &["cat", "dan", "eve"]).await;
    for host in &hosts {
        for (user, expected) in [("ann", false), ("bob", false), ("cat", true), ("dan", true), ("eve", false)] {
            assert_eq!(host.admits(user).await, expected, "{user}");
        }
    }
    second.0.process.until_logged(&["Deleted the account ann"]).await;

    first.run("rm accounts/*.dat");
    until_both_have(&hosts, &[]).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn first_accounts_can_be_added_on_both_hosts_at_once() {
    let hosts = pair(&[], &[]).await;
    until_both_have(&hosts, &[]).await;

    hosts[0].register("ann");
    hosts[1].register("bob");
    until_both_have(&hosts, &["ann", "bob"]).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn restored_or_emptied_host_receives_the_later_changes_and_undoes_none() {
    let mut hosts = pair(&["ann", "bob"], &[]).await;
    until_both_have(&hosts, &["ann", "bob"]).await;
    hosts[0].run("cp -a accounts ../../backup; rm accounts/ann.dat");
    hosts[1].register("cat");
    until_both_have(&hosts, &["bob", "cat"]).await;

    hosts[0].0.process.kill();
    hosts[0].run("rm -r accounts; cp -a ../../backup accounts");
    hosts[1].0.process.signal("STOP");
    hosts[0].restart().await;
    assert_eq!(hosts[0].report().await["is_current"], false, "the host does not know yet what it lacks");
    hosts[1].0.process.signal("CONT");
    until_both_have(&hosts, &["bob", "cat"]).await;

    // One host gets an old file without the ledger, and the other loses everything.
    hosts[0].run("cp -a ../../backup/ann.dat accounts");
    until("the old file to be deleted", async || !hosts[0].file("ann").exists()).await;
    hosts[1].run("rm -r accounts");
    until_both_have(&hosts, &["bob", "cat"]).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn account_that_only_one_host_had_before_is_not_copied() {
    let hosts = pair(&["ann", "bob"], &["ann"]).await;
    // Hosts on which the same account was registered have different salts.
    hosts[1].run("sed -i s/b7e5/0000/ accounts/ann.dat");

    let report = hosts[0].until_reported(false, "are not copied: bob").await;
    assert_eq!(report["findings"][0]["is_critical"], true);
    until("the second host", async || hosts[1].report().await["is_current"] == true).await;
    assert!(!hosts[1].admits("bob").await);

    hosts[0].run("sed -i s/b7e5/1111/ accounts/bob.dat");
    until_both_have(&hosts, &["ann", "bob"]).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn only_the_first_host_is_current_while_the_keys_differ() {
    let hosts = pair(&["ann"], &[]).await;
    until_both_have(&hosts, &["ann"]).await;

    fs::write(hosts[1].0.key_file(), "x".repeat(32)).unwrap();
    hosts[0].run("rm accounts/ann.dat");
    for (host, is_current) in hosts.iter().zip([true, false]) {
        let report = host.until_reported(is_current, "the key or the address is refused").await;
        assert_eq!(report["findings"][0]["is_critical"], true);
    }

    fs::write(hosts[1].0.key_file(), "k".repeat(32)).unwrap();
    until_both_have(&hosts, &[]).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn old_files_with_a_new_time_bring_back_no_account_and_no_password() {
    let hosts = pair(&["ann", "bob"], &[]).await;
    until_both_have(&hosts, &["ann", "bob"]).await;
    hosts[0].run("cp -a accounts ../../backup; rm accounts/ann.dat; sed -i s/e91e/0000/ accounts/bob.dat");
    until_both_have(&hosts, &["bob"]).await;

    hosts[1].run(&format!("cp {}/backup/*.dat accounts", hosts[0].0.process.directory().display()));
    until("the old file to be deleted", async || !hosts[1].file("ann").exists()).await;
    for host in &hosts {
        assert_eq!([host.admits("ann").await, host.admits("bob").await], [false, false]);
    }

    // A new registration has a new salt.
    hosts[1].run("sed s/b7e5/1111/ accounts/bob.dat >new; mv new accounts/ann.dat");
    until_both_have(&hosts, &["ann", "bob"]).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn host_that_began_as_a_copy_gets_its_accounts_back() {
    let hosts: [Host; 2] = tokio::join!(Host::start("a", &["ann"]), Host::start("b", &["ann"])).into();
    hosts[1].run(&format!("cp -a {} accounts", hosts[0].file("ann").display()));
    let hosts = connect(hosts).await;

    let is_confirmed = |host: &Host| {
        fs::read_to_string(host.directory().join("%40roompin.list")).is_ok_and(|ledger| !ledger.contains("false"))
    };
    until("the confirmation", async || hosts.iter().all(is_confirmed)).await;
    hosts[1].run("rm accounts/*");
    until_both_have(&hosts, &["ann"]).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn unfinished_restore_deletes_nothing_but_a_deletion_before_a_restart_does() {
    let mut hosts = pair(&["ann", "bob"], &[]).await;
    until_both_have(&hosts, &["ann", "bob"]).await;

    hosts[1].run("mv accounts ../../backup; mkdir new; cp -a ../../backup/*.list new; mv new accounts");
    hosts[0].until_reported(false, "are not copied: ann, bob").await;
    assert!(hosts[0].admits("ann").await);
    hosts[1].run("cp -a ../../backup/*.dat accounts");
    until_both_have(&hosts, &["ann", "bob"]).await;

    hosts[0].run("rm accounts/ann.dat");
    hosts[0].0.process.terminate().await;
    hosts[0].restart().await;
    until_both_have(&hosts, &["bob"]).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn deletion_wins_against_a_later_change_that_does_not_know_of_it() {
    let mut hosts = pair(&["ann", "bob"], &[]).await;
    until_both_have(&hosts, &["ann", "bob"]).await;

    hosts[0].0.process.kill();
    hosts[1].run("rm accounts/ann.dat");
    hosts[1].0.process.terminate().await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    hosts[0].run("sed -i s/b7e5/1111/ accounts/ann.dat");

    for host in &mut hosts {
        host.restart().await;
    }
    until_both_have(&hosts, &["bob"]).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn only_the_second_host_is_current_while_the_first_cannot_read_its_accounts() {
    let mut hosts = pair(&["ann"], &[]).await;
    until_both_have(&hosts, &["ann"]).await;

    // Permissions would not stop root.
    hosts[0].run("mv accounts ../../backup; touch accounts");
    for host in &mut hosts {
        host.restart().await;
    }
    hosts[0].until_reported(false, "cannot read or write the files of these accounts: all").await;
    until("the second host", async || hosts[1].report().await == json!({"is_current": true, "findings": []})).await;

    hosts[0].run("rm accounts; mv ../../backup accounts");
    until_both_have(&hosts, &["ann"]).await;
}
