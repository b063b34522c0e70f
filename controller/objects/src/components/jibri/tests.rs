use std::{collections::BTreeMap, fs, path::Path, process::Command, time::Duration};

use controller_api::{GroupKind, TEMPLATE_REVISION};
use k8s_openapi::api::core::v1::Pod;
use serde_json::json;

use crate::{
    build::{
        RecorderSettings, recorder, recorder_revision,
        tests::{shell::Shell, *},
    },
    model::ShardModel,
    webhook::Webhook,
};

#[allow(clippy::needless_pass_by_value, reason = "callers pass json! literals")]
fn model(overrides: serde_json::Value) -> ShardModel {
    let mut spec = json!({"domain": "meet.example.org", "jibri": {"enabled": true}, "sipJibri": {"enabled": true}});
    spec.as_object_mut().unwrap().extend(overrides.as_object().unwrap().clone());
    named_shard("x-0", serde_json::from_value(spec).unwrap(), None)
}

fn build_pod(model: &ShardModel, kind: GroupKind, webhook: Option<&Webhook>) -> Pod {
    let name = format!("x-0-{}-3", kind.as_str());
    recorder(model, kind, &RecorderSettings { name: &name, webhook, ..RecorderSettings::default() }).unwrap()
}

fn env(pod: &Pod) -> BTreeMap<String, String> {
    let container = &pod.spec.as_ref().unwrap().containers[0];
    container
        .env
        .iter()
        .flatten()
        .filter_map(|variable| Some((variable.name.clone(), variable.value.clone()?)))
        .collect()
}

#[test]
fn webhook_url_does_not_change_the_revision() {
    let model = model(json!({}));
    assert!(recorder(&model, GroupKind::Jvb, &RecorderSettings::default()).is_none());
    let webhook = Webhook::new("http://ctl", b"0123456789abcdef");
    let revision = |pod: &Pod| pod.metadata.annotations.as_ref().unwrap()[TEMPLATE_REVISION].clone();
    let (with, without) =
        (build_pod(&model, GroupKind::Jibri, Some(&webhook)), build_pod(&model, GroupKind::Jibri, None));
    assert_eq!(revision(&with), revision(&without));
    assert_eq!(Some(revision(&with)), recorder_revision(&model, GroupKind::Jibri));
    assert!(!env(&without).contains_key("ROOMPIN_WEBHOOK"));
    let unsettled = RecorderSettings { name: "x", unsettled: true, ..RecorderSettings::default() };
    assert_ne!(revision(&recorder(&model, GroupKind::Jibri, &unsettled).unwrap()), revision(&with));
}

/// A subscriber that refuses connections stops Jibri from recording, so the controller does not subscribe.
#[test]
fn only_custom_webhook_subscribers_are_configured() {
    const SUBSCRIBERS: &str = "JIBRI_WEBHOOK_SUBSCRIBERS";
    let webhook = Webhook::new("http://ctl", b"0123456789abcdef");
    let env_for = |overrides| env(&build_pod(&model(overrides), GroupKind::Jibri, Some(&webhook)));
    let default_env = env_for(json!({}));
    assert_eq!(default_env.get(SUBSCRIBERS), None);
    assert_eq!(
        default_env["ROOMPIN_WEBHOOK"],
        webhook.subscriber("default", "x-0-jibri-3"),
        "the finalize script reports to the webhook"
    );
    assert_eq!(env_for(json!({"variables": {SUBSCRIBERS: "http://mine"}}))[SUBSCRIBERS], "http://mine");
}

fn finalize() -> String {
    let model = shard_model(&from_spec(&json!({"domain": "m.org", "jibri": {"enabled": true}})));
    let map = find(build_shard(&model, None).all(), "ConfigMap", "meet-0-jibri");
    map["data"]["finalize.sh"].as_str().unwrap().to_owned()
}

const WEBHOOK: (&str, &str) = ("ROOMPIN_WEBHOOK", "http://ctl/webhook/a/b/c");
const BUCKET: [(&str, &str); 5] = [
    WEBHOOK,
    ("S3_URL", "https://s3.org/"),
    ("S3_BUCKET", "talks"),
    ("S3_ACCESS_KEY", "me"),
    ("S3_SECRET_KEY", "secret"),
];

// Uses real processes.
#[test]
fn upload_is_retried_until_it_succeeds() {
    // curl's exit codes: unknown host, connection refused, HTTP error. Then a redirect, and success.
    let shell = Shell::new("6 7 22 301 0");
    fs::write(shell.path("session/my%c3 talk.mp4"), "film").unwrap();
    fs::write(shell.path("session/metadata.json"), "{}").unwrap();
    assert!(shell.run(&finalize(), &BUCKET));
    assert_eq!(shell.files("arrived"), ["metadata.json", "my%c3 talk.mp4"]);
    assert_eq!(shell.files("session"), Vec::<String>::new());
    assert_eq!((shell.lines("slept").len(), shell.report_count("NOT_TAKEN")), (2, 2));
    assert_eq!(shell.lines("state/result"), ["STORED"]);
    let call = shell.lines("calls").pop().unwrap();
    assert!(call.ends_with("/session/my%c3 talk.mp4 https://s3.org/talks/session/my%25c3_talk.mp4"), "{call}");
    assert!(call.contains("x-amz-content-sha256: UNSIGNED-PAYLOAD"), "S3 requires this header: {call}");
    assert!(!call.contains("secret"), "any process in the pod can read the command line");
}

// Uses real processes.
#[test]
fn large_recording_is_uploaded_in_parts() {
    let shell = Shell::new("0");
    let video: Vec<u8> = (0..2_500_000_u32).map(|n| n.to_le_bytes()[1]).collect();
    fs::write(shell.path("session/a.mp4"), &video).unwrap();
    fs::write(shell.path("session/b.mp4"), &video[..1 << 20]).unwrap();
    let script = finalize().replace("mib=4096", "mib=1");
    assert!(shell.run(&script, &BUCKET));
    assert_eq!(shell.files("arrived"), ["a.mp4.part0", "a.mp4.part1", "a.mp4.part2", "b.mp4"]);
    let parts = (0..3).flat_map(|n| fs::read(shell.path(&format!("arrived/a.mp4.part{n}"))).unwrap());
    assert!(parts.eq(video), "the parts add up to the original file");
}

// Uses real processes.
#[test]
fn recording_without_a_bucket_waits_until_it_is_removed() {
    let shell = Shell::new("0");
    fs::write(shell.path("session/metadata.json"), "{}").unwrap();
    assert!(shell.run(&finalize(), &[WEBHOOK]), "succeeds without a video file");
    assert_eq!(shell.lines("slept").len(), 0);
    assert_eq!(shell.lines("state/result"), ["FAILED"]);

    // The operator comes after 25 hours.
    let operator = r#"sleep() { waited=$((${waited:-0} + $1)); [ $waited -lt 90000 ] || rm "$HERE/session/a.mp4"; }"#;
    let webhook = r#"curl() { echo "$*" >>"$HERE/calls"; }"#;
    fs::write(shell.path("session/a.mp4"), "film").unwrap();
    assert!(shell.run(&format!("{operator}\n{webhook}\n{}", finalize()), &[WEBHOOK]));
    assert_eq!(shell.report_count("NO_BUCKET"), 1500);
    assert_eq!(shell.lines("state/result"), ["REMOVED"]);
}

// Uses real processes.
#[test]
fn recording_that_is_removed_after_a_failure_does_not_count_as_stored() {
    for script in [finalize(), finalize().replace("/config/custom-finalize.sh", "/bin/false")] {
        let shell = Shell::new("22");
        fs::write(shell.path("session/a.mp4"), "film").unwrap();
        fs::write(shell.path("sleep"), "rm \"$HERE/session/a.mp4\"\n").unwrap();

        assert!(shell.run(&script, &BUCKET));
        assert_eq!(shell.lines("state/result"), ["REMOVED"]);
    }
}

// Uses real processes.
#[test]
fn recording_whose_name_begins_with_a_dot_is_uploaded() {
    let shell = Shell::new("0");
    fs::write(shell.path("session/.net-course.mp4"), "film").unwrap();

    assert!(shell.run(&finalize(), &BUCKET));
    assert_eq!(shell.files("arrived"), [".net-course.mp4"]);
}

// Uses real processes.
#[test]
fn supervisor_stores_the_recording_if_the_finalize_script_was_killed() {
    // The second attempt is killed too.
    let fakes = "state=$HERE; echo $HERE/session >$state/directory; touch $state/captured
        observe() { status=EXPIRED; }; protect_recording() { :; }
        finalize() { [ ! -e $HERE/slept ] || echo STORED >$state/result; }";
    let functions = supervisor_functions().replace("/config/finalize.sh", "finalize");

    let shell = Shell::new("0");
    let env = [WEBHOOK, ("JIBRI_FINALIZE_RECORDING_SCRIPT_PATH", "finalize")];
    assert!(shell.run(&format!("{functions}\n{fakes}\nsupervise"), &env));

    let reports = shell.lines("calls");
    assert!(reports[0].contains("recordingWaits") && reports.last().unwrap().contains("STORED"), "{reports:?}");
}

// Uses real processes.
#[test]
fn custom_script_is_repeated_until_a_corrected_one_succeeds() {
    let shell = Shell::new("0");
    fs::write(shell.path("session/a.mp4"), "film").unwrap();
    fs::write(shell.path("sleep"), "[ $1 -lt 120 ] || ln -s /bin/true \"$HERE/corrected\"").unwrap();

    let script = finalize().replace("/config/custom-finalize.sh", "/bin/false");
    assert!(shell.run(&script.replace("/custom-finalize/finalize.sh", "$HERE/corrected"), &BUCKET));
    assert_eq!((shell.lines("state/result"), shell.report_count("SCRIPT_FAILED")), (vec!["STORED".to_owned()], 3));
}

// Uses real processes.
#[test]
fn retry_uses_the_corrected_bucket() {
    let shell = Shell::new("6 0");
    fs::write(shell.path("session/a.mp4"), "film").unwrap();
    fs::write(shell.path("address"), "https://right.org lessons eu-1").unwrap();

    assert!(shell.run(&finalize().replace("/bucket/address", "$HERE/address"), &BUCKET));
    let call = shell.lines("calls").pop().unwrap();
    assert!(call.contains("aws:amz:eu-1:s3") && call.ends_with("https://right.org/lessons/session/a.mp4"), "{call}");
}

// Uses real processes.
#[test]
fn bucket_check_accepts_only_an_upload_or_a_refused_checksum() {
    for (curl, expected) in [
        ("echo '<Code>BadDigest</Code>400'", "0"),
        ("echo 200", "0"),
        // A bucket that allows only uploads, and one that does not exist.
        ("case $* in *-I*) echo 403 ;; *) echo '<Code>BadDigest</Code>400' ;; esac", "0"),
        ("case $* in *-I*) echo 404 ;; *) echo '<Code>BadDigest</Code>400' ;; esac", "404"),
        ("echo '<Code>AuthorizationHeaderMalformed</Code>400'", "400"),
        ("echo '<Code>AccessDenied</Code>403'", "403"),
        ("exit 6", "6"),
    ] {
        let shell = Shell::new("");
        fs::write(shell.path("curl"), curl).unwrap();

        shell.run(&format!("set -- --check-bucket; exec >$HERE/code\n{}", finalize()), &BUCKET);
        assert_eq!(shell.lines("code"), [expected], "{curl}");
    }
}

/// Returns `supervise.sh` without its commands.
fn supervisor_functions() -> &'static str {
    include_str!("supervise.sh").split_once("\nmkdir -p $state").unwrap().0
}

// Uses real processes.
#[test]
fn session_ends_if_a_busy_jibri_neither_captures_nor_stores() {
    // The fake Jibri ends the session after 200 polls.
    let fakes = "state=$HERE; echo /storage/a >$state/directory; polls=0; protect_recording() { :; }; sleep() { :; }
        observe() { polls=$((polls + 1)); [ $polls = 200 ] && status=EXPIRED || status=BUSY; }";

    for (case, setup, is_hung) in [
        ("hung", "own() { false; }", true),
        ("capturing", "own() { true; }", false),
        ("storing", "own() { false; }; : >$state/storing", false),
        ("another script", "own() { false; }; JIBRI_FINALIZE_RECORDING_SCRIPT_PATH=/mine.sh", false),
    ] {
        let script = format!("{}\n{fakes}\n{setup}\n! wait_for_session", supervisor_functions());
        let env = [("JIBRI_FINALIZE_RECORDING_SCRIPT_PATH", "/config/finalize.sh")];

        assert_eq!(Shell::new("").run(&script, &env), is_hung, "{case}");
    }
}

// Uses real processes.
#[test]
fn recording_ends_before_its_disk_space() {
    let functions = supervisor_functions();

    // The disk has 100,000 MiB. Its free space is given for the start of the pod, and for now.
    for (case, volume, [at_start, free], used, limit, is_short) in [
        ("plenty", "empty-dir", [60_000, 50_000], 9000, "90000", false),
        ("below a small limit", "empty-dir", [50_000; 2], 70, "100", false),
        ("near a small limit", "empty-dir", [50_000; 2], 76, "100", true),
        ("a node that rests above the kubelet's threshold", "empty-dir", [15_500; 2], 10, "90000", false),
        ("a small recording on a filling node", "empty-dir", [20_000, 15_200], 100, "90000", true),
        ("a node that has crossed the threshold", "empty-dir", [20_000, 14_000], 100, "90000", true),
        ("a kubelet with a lower threshold", "empty-dir", [14_000, 12_000], 2000, "90000", false),
        ("near that lower threshold", "empty-dir", [14_000, 10_200], 3800, "90000", true),
        ("a volume has no limit", "csi", [50_000, 9000], 9000, "100", false),
        ("a full volume", "csi", [50_000, 200], 10, "100", true),
    ] {
        let script = format!(
            "{functions}
            state=$HERE; du() {{ echo {used}; }}; findmnt() {{ echo kubernetes.io~{volume}; }}
            df() {{ echo 100000 {at_start}; }}; estimate_threshold
            df() {{ echo 100000 {free} /storage; }}; is_disk_short x"
        );

        assert_eq!(Shell::new("").run(&script, &[("ROOMPIN_DISK_LIMIT", limit)]), is_short, "{case}");
    }
}

// Uses real processes.
#[test]
fn recording_ends_only_after_the_kubelet_has_deleted_its_images() {
    // A step is 10 s. Every 5 minutes, the kubelet deletes its images if it counts 85 % of use. It evicts below 15 % of
    // free space. The recording starts after `idle` steps, and writes 800 MiB at 8 Mbit/s.
    let node = r#"state=$HERE; ballast=$HERE/ballast; written=0; step=0
        available() { echo $((start - written - $(stat -c %s $ballast 2>/dev/null || echo 0) / 1048576)); }
        df() { case $2 in *target) echo $disk $(available) /storage ;; *) echo $disk $(available) ;; esac; }
        du() { echo $written; }; findmnt() { echo kubernetes.io~empty-dir; }; fallocate() { truncate -s $2 $3; }
        own() { echo ended >$HERE/outcome; exit; }
        while [ $written -lt 800 ]; do
            step=$((step + 1))
            [ $step -le $idle ] || { written=$((written + 10)); echo /storage/a >$state/directory; }
            [ $(available) -ge $((disk * 15 / 100)) ] || { echo evicted >$HERE/outcome; exit; }
            if [ $((step % 30)) = 0 ] && [ $((100 - $(available) * 100 / disk)) -ge 85 ]; then
                start=$((start + images)); images=0
            fi
            protect_recording
            [ $((start - $(available))) -le ${ROOMPIN_DISK_LIMIT:-9999} ] || { echo evicted >$HERE/outcome; exit; }
        done
        echo complete >$HERE/outcome"#;

    for (case, settings, outcome) in [
        ("a spare on a node with 16 %", "disk=20000 start=3200 images=5000 idle=30", "complete"),
        ("a new recorder on a node with 17 %", "disk=30000 start=5100 images=5000 idle=0", "complete"),
        ("a new recorder on a large node with 16 %", "disk=100000 start=16000 images=5000 idle=0", "complete"),
        ("too little space for the first 5 minutes", "disk=20000 start=3200 images=5000 idle=0", "ended"),
        ("a node without unused images", "disk=20000 start=3500 images=0 idle=30", "ended"),
        ("a small limit", "disk=20000 start=4100 images=0 idle=90 ROOMPIN_DISK_LIMIT=600", "ended"),
    ] {
        let shell = Shell::new("");
        shell.run(&format!("{}\n{settings}\n{node}", supervisor_functions()), &[]);
        assert_eq!(shell.lines("outcome"), [outcome], "{case}");
    }
}

// Uses real processes.
#[test]
fn eviction_threshold_can_have_a_percent_sign() {
    let fakes = "df() { echo 100000 19000 /storage; }; du() { echo 1; }; findmnt() { echo kubernetes.io~empty-dir; }";
    let script = format!("{}\n{fakes}\nis_disk_short x", supervisor_functions());

    for (threshold, is_short) in [("10", false), ("20", true), ("20%", true)] {
        assert_eq!(Shell::new("").run(&script, &[("ROOMPIN_EVICTION_PERCENT", threshold)]), is_short, "{threshold}");
    }
}

// Uses real processes.
#[test]
fn both_scripts_trust_the_authorities_of_the_image() {
    let supervisor = format!("{}\nload_authorities; curl", supervisor_functions());

    for script in [supervisor, format!("set -- --check-bucket\n{}", finalize())] {
        let shell = Shell::new("");
        fs::write(shell.path("authorities"), "export CURL_CA_BUNDLE=mine").unwrap();
        fs::write(shell.path("curl"), "echo \"$CURL_CA_BUNDLE\" >$HERE/trusted").unwrap();

        shell.run(&script.replace("/run/ca/env", "$HERE/authorities"), &BUCKET);
        assert_eq!(shell.lines("trusted"), ["mine"]);
    }
}

/// Records as Jibri does, ends ffmpeg with the signal, and returns the file's duration and whether it has fragments.
async fn record(ffmpeg: &Path, signal: &str) -> (f64, bool) {
    let map = find(build_shard(&model(json!({})), None).all(), "ConfigMap", "x-0-jibri");
    let config = map["data"]["custom-jibri.conf"].as_str().unwrap();
    let options: Vec<String> = serde_json::from_str(&config[config.rfind('[').unwrap()..]).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("talk.mp4");

    let mut command = Command::new("sh");
    let script = format!("{}\nstate=$0; detect_ffmpeg; capture \"$@\"", supervisor_functions());
    command.env("PATH", format!("{}:/usr/bin", ffmpeg.display())).arg("-c").arg(script).arg(directory.path());
    command.args("ffmpeg -nostdin -v error -re -t 60 -f lavfi -i testsrc -preset ultrafast".split(' '));
    let mut capture = command.args(options).arg(&file).spawn().unwrap();
    while fs::metadata(&file).map_or(0, |file| file.len()) < 100_000 && capture.try_wait().unwrap().is_none() {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert!(Command::new("kill").args([signal, &capture.id().to_string()]).status().unwrap().success());
    capture.wait().unwrap();

    let mut ffprobe = Command::new("ffprobe");
    let output =
        ffprobe.args("-v trace -show_entries format=duration -of csv=p=0".split(' ')).arg(&file).output().unwrap();
    let duration = String::from_utf8_lossy(&output.stdout).trim().parse().unwrap();
    (duration, String::from_utf8_lossy(&output.stderr).contains("type:'moof'"))
}

#[tokio::test]
#[ignore = "needs two versions of ffmpeg: make test-all"]
async fn killed_ffmpeg_leaves_a_file_that_plays_and_a_finished_one_has_no_fragments() {
    let recent = testkit::repository::root().join("target/ffmpeg");
    assert!(recent.exists(), "ffmpeg 7.1 or later is missing: make test-tools installs it");

    for (ffmpeg, signal) in
        [(Path::new("/usr/bin"), "-KILL"), (&recent, "-KILL"), (&recent, "-INT"), (&recent, "-TERM")]
    {
        let (seconds, has_fragments) = record(ffmpeg, signal).await;
        assert!(seconds >= 2.0, "{ffmpeg:?} {signal}");
        assert_eq!(has_fragments, signal == "-KILL", "{ffmpeg:?} {signal}");
    }
}

#[test]
fn schedule_of_counts_keeps_the_spares() {
    for (options, spares) in [(json!({"minDesired": 6}), Some(1)), (json!({"scaleUpThreshold": 2}), None)] {
        let period = json!({"name": "a", "dayOfWeek": [1], "startHour": 8, "endHour": 9, "scalingOptions": options});
        let scaling = json!({"scheduledScaling": {"enabled": true, "periods": [period]}});

        assert_eq!(
            model(json!({"jibri": {"enabled": true, "scaling": scaling}})).recorders.unwrap().group.spares,
            spares
        );
    }
}

#[test]
fn scripts_are_applied_before_the_config_map_that_releases_the_pods() {
    let objects = build_shard(&model(json!({})), None);
    let position = |name| objects.all().iter().position(|object| object.name() == name).unwrap();
    assert!(position("x-0-jibri") < position("x-0-env"));
}
