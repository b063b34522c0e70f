use proptest::prelude::*;

use super::*;

const FILE: &str = "\u{feff}/* websocket: 'a' */ var subdir = \"<!--# echo var=\"subdir\" default=\"\" -->\"; \
    var subdomain = ''; if (subdomain) { subdomain = subdomain.substr(0, 1) + '.'; } var config = {\r
    hosts: { // anonymousdomain: 'guest.meet.test',\r
        'domain': \"meet.test\", muc: 'conference.' + subdomain + 'meet.test',
    },
    pattern: /['/]/, list: [{ websocket: 'b' }], size: subdomain.length ? 1 : 2, ratio: 16 / 9,
    websocket: `wss://meet.test:443/` + subdir + 'xmpp-websocket'
};\n";
const ORIGINAL: Option<&str> = Some("wss://meet.test:443/xmpp-websocket");

/// Valid code that affects at most `websocket`, with the value that is read after it.
const UNDERSTOOD: &[(&str, Option<&str>)] = &[
    (include_str!("../../../../../deploy/shard/rejoin.js"), ORIGINAL),
    ("if (config.websocket === 'a') config.websocketKeepAlive = 1", ORIGINAL),
    ("if (!config.hasOwnProperty('deploymentInfo')) config.deploymentInfo = {};", ORIGINAL),
    ("config.url = 'https://' + config.hosts.muc + '/'; var url = config.websocket;", ORIGINAL),
    ("config.a = { b: `${test ? `c: ${{ d: '`' }.d}` : '}'} e: f`, g: 1 };", ORIGINAL),
    ("config.a = { b: 'c \\\r\n d: e', f: 1 };", ORIGINAL),
    ("config.a = { 1.5: 1, [host]: 2, 'b\\x63': 3, get d() { e: for (;;) break e; }, f: test?.g ?? 1 };", ORIGINAL),
    ("config.a = { b: /[/'{]\\/ c: d/u, e: async (f) => f, g: class { h = 1 } };", ORIGINAL),
    ("config['hosts.muc'] = 'a'; config[''] = 'a'", ORIGINAL),
    ("config['websocket'] = 'a'\nconfig.bosh = 'b'", Some("a")),
    ("// A comment.\u{2028}\u{feff}config.websocket = 'a'", Some("a")),
    ("delete config.websocket;", Some("")),
    ("config.websocket = false;", Some("")),
    ("if (test) config.websocket = 'a';", None),
    ("if (test) delete config.websocket;", None),
    ("if (test) { f(); config.websocket = 'a'; }", None),
    ("test && delete config.websocket;", None),
    ("test ? 1 :\nconfig.websocket = 'a';", None),
    ("function g() { config.websocket = 'a'; } config.websocket = 'b'; g();", None),
    ("config.a = { b: () => config.websocket = 'a' }; config.a.b();", None),
    ("config.a = `${config.websocket = 'a'}`;", None),
    ("config.websocket &&= 'a';", None),
    ("[config.websocket] = ['a'];", None),
    ("config.websocket = 'a'\n.toUpperCase();", None),
    ("config.websocket = 'wss://' + location.host;", None),
    ("config.websocket = `wss://${host}`;", None),
    ("config.websocket = '\\x61';", None),
    ("config.websocket = \"'><a\";", None),
    ("subdir = 'meet/'; config.websocket = 'wss://a/' + subdir + 'b';", None),
];

/// Valid code after which `hosts.muc` must be unknown.
const NOT_UNDERSTOOD: &[&str] = &[
    "var alias = config; config.hosts.muc = 'a'; alias.hosts.muc = 'b';",
    "var hosts = config.hosts; hosts.muc = 'a';",
    "var hosts = {}; config.hosts = hosts; config.hosts.muc = 'a'; hosts.muc = 'b';",
    "const { hosts } = config; hosts.muc = 'a';",
    "config.hosts[host] = 'a';",
    "config.hosts = { muc: 'a', ...other };",
    "config.hosts = { get muc() { return 'a'; } };",
    "config.hosts = { muc: 'a' } && other;",
    "config.hosts = { __proto__: { muc: 'a' } };",
    "config.a = function () { this.hosts.muc = 'a'; }; config.a();",
    "Object.assign(config, other);",
    "with (config.hosts) muc = 'a';",
    "window.config.hosts.muc = 'a';",
    "window['config'].hosts.muc = 'a';",
    "eval('config.hosts.muc = 1');",
    "\\u0063onfig.hosts.muc = 'a';",
    "if (test) /'/.test(host); config.hosts.muc = 'a'; // '",
    "config.a = { b: typeof /c d: '/, e: 1 };",
    "<!--#include virtual=\"/more.js\" -->",
    "config.a = {\n--> b c: 1\n};",
];

#[test]
fn later_statements_override_a_setting_or_make_it_unknown() {
    for (statement, expected) in UNDERSTOOD {
        let site = SiteConfig::parse(&format!("{FILE}{statement}"));

        assert_eq!(site.values.get("websocket").map(String::as_str), *expected, "{statement}");
        assert_eq!(site.get("hosts.muc"), Some("conference.meet.test"), "{statement}");
        assert!(site.unknown_settings().iter().all(|name| *name == "websocket"), "{statement}");
        assert!(site.is_unset("hosts.anonymousdomain") && site.missing_comma.is_none(), "{statement}");
    }
}

#[test]
fn code_that_is_not_understood_yields_neither_a_value_nor_a_fault() {
    let utf16: Vec<_> = FILE.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let others = [String::from_utf8_lossy(&utf16).into_owned(), FILE.replace("};", "")];

    for source in NOT_UNDERSTOOD.iter().map(|statement| format!("{FILE}{statement}")).chain(others) {
        let site = SiteConfig::parse(&source);
        assert!(!site.knows("hosts.muc") && site.missing_comma.is_none(), "{source}: {site:?}");
    }
}

#[test]
fn missing_comma_is_found() {
    for (with, without, line) in [("\",", "\"", 3), ("},", "}", 4), ("9,", "9", 5)] {
        assert_eq!(SiteConfig::parse(&FILE.replace(with, without)).missing_comma, Some(line), "{with}");

        let interface = FILE.replace("var config", "var interfaceConfig");
        assert_eq!(missing_interface_comma(&interface), None);
        assert_eq!(missing_interface_comma(&interface.replace(with, without)), Some(line), "{with}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn any_file_yields_only_plain_values(
        code in r#"(config|config=\{|bosh:|\.bosh=|\$\{|<!--#echo |-->|[\]\[{}()'"`/*\\,:+?<é\n]){0,12}"#,
    ) {
        for source in [format!("config={{bosh:{code}}}"), format!("config={{bosh:`{code}`}}"), code] {
            let site = SiteConfig::parse(&source);
            prop_assert!(site.values.values().all(|value| !value.contains(['<', '\'', '\n'])));
        }
    }
}
