//! The text of the override file and of the configuration. The ports are also in `deploy/compose/start`.

use std::net::{Ipv4Addr, SocketAddrV4};

use super::{Pair, Project, directory::CONFIGURATION};
use crate::cli::init::template::{HEADER, scalar};

const BEGIN: &str = "# BEGIN hosts. 'roompin-proxy init' replaces these lines.";
const END: &str = "# END hosts";

pub(super) fn next_steps(project: &Project, is_first_run: bool, has_own_env: bool) -> String {
    let (activation, compose) = if has_own_env {
        (
            "COMPOSE_FILE in .env names that file.\n\
             If you start Jitsi with -f or --env-file, add '-f roompin.yml' after the other files in every command.",
            "docker compose",
        )
    } else {
        (
            ".env is unchanged, because its Compose files do not define Jitsi.\n\
             From now on, add '-f roompin.yml' to every command. OPTIONS stands for Jitsi's usual -f and --env-file.",
            "docker compose OPTIONS -f roompin.yml",
        )
    };
    let (effect, first_command) = if is_first_run {
        // Otherwise, the proxy's container would take the address of one of those that are replaced.
        ("interrupt running meetings once", format!("{compose} up --detach {} && ", project.web))
    } else {
        ("keep calls running", String::new())
    };

    format!(
        "Wrote roompin.yml and the directory roompin. {activation}\n\n\
         The containers have not changed yet. The next commands {effect}.\n  \
         {first_command}{compose} up --detach\n  \
         {compose} exec roompin roompin-proxy ctl status --wait\n\
         If an nginx in another container forwards to {}, reload it then, because the address can change.\n",
        project.web
    )
}

/// Returns the lines for `.env` that send incoming calls through the proxy, and keep outgoing calls on their own shard.
/// The guide's removal deletes each line that names the override file.
pub(super) fn gateway_variables(project: &Project, authority: &str) -> String {
    let path = "{subdomain}/http-bind?room={roomName}";
    let own_shard = format!("http://{}:8481{path}", project.alias("roompin-shard"));

    format!(
        "\nBOSH_URL_PATTERN='https://{authority}{path}&roompin=gateway' # For roompin.yml\n\
         JIGASI_CONFIGURATION=\"${{JIGASI_CONFIGURATION:+${{JIGASI_CONFIGURATION}},}}\
         net.java.sip.communicator.impl.protocol.jabber.acc-0.BOSH_URL_PATTERN={own_shard}\" # For roompin.yml\n"
    )
}

pub(super) fn configuration(project: &Project, pair: Option<Pair>, meetings: &str) -> String {
    format!(
        "{HEADER}\n\
         # Jitsi's nginx logs and forwards the requests, and names the client's address.\n\
         listen: \":8080\"\n\
         log: {{ access: off }}\n\
         front: {{ trusted_proxies: [10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16, 100.64.0.0/10] }}\n\n\
         {BEGIN}\n{}{END}\n\n{meetings}",
        hosts(project, pair, true)
    )
}

/// Keeps whatever the operator has changed elsewhere in the configuration.
pub(super) fn replace_hosts(configuration: &str, project: &Project, pair: Option<Pair>) -> Result<String, String> {
    let parts = configuration.split_once(BEGIN).and_then(|(before, rest)| Some((before, rest.split_once(END)?)));
    let Some((before, (old_hosts, after))) = parts else {
        return Err(format!("{CONFIGURATION} lacks the comments that mark its hosts. Move it away to get a new one."));
    };

    let was_first = !old_hosts.contains("shard: shard-2");
    Ok(format!("{before}{BEGIN}\n{}{END}{after}", hosts(project, pair, was_first)))
}

/// A host that is left alone keeps its shard's name, because its rooms are pinned to that.
fn hosts(project: &Project, pair: Option<Pair>, was_first: bool) -> String {
    let is_first = pair.map_or(was_first, |pair| pair.is_first);
    let (own_name, other_name) = if is_first { ("shard-1", "shard-2") } else { ("shard-2", "shard-1") };

    // A new container can have another address, and the name does not exist while the container is stopped.
    let web = project.alias("roompin-shard");
    let own_shard =
        format!("shards:\n  dns: [{{ shard: {own_name}, host: {web}, port: 8481, max_refresh: 1s, hold_down: 1d }}]\n");
    let Some(Pair { own, other, .. }) = pair else { return own_shard };

    format!(
        "{own_shard}  static: [{{ name: {other_name}, address: \"{other}:8481\" }}]\n\
         cluster: {{ advertise: {own}, peers: [\"{other}:7946\"], key_file: mesh.key }}\n"
    )
}

/// Returns the service that passes the `clients`' connections from the private address to the same ports of 127.0.0.1.
fn link_service(own: Ipv4Addr, clients: &[SocketAddrV4]) -> String {
    let clients: Vec<_> = clients.iter().map(|client| format!("\"{client}\"")).collect();

    format!(
        r"
  # Opens the ports on the private address. Unlike Docker, it can do so before that address exists.
  roompin-link:
    <<: *roompin
    command: [link, --address, {own}, {}]
    restart: ${{RESTART_POLICY:-unless-stopped}}
    network_mode: host
",
        clients.join(", ")
    )
}

pub(super) fn override_file(project: &Project, pair: Option<Pair>) -> String {
    let [web, prosody, network] = [&project.web, &project.prosody, &project.network].map(|name| scalar(name));
    let [proxy_alias, shard_alias] = ["roompin", "roompin-shard"].map(|name| project.alias(name));

    // The label makes Compose replace the proxy's container if only the other host's address changes.
    let (proxy_settings, web_settings, link) = match pair {
        None => Default::default(),
        Some(Pair { own, other, .. }) => (
            format!("      roompin.peer: {other}\n    ports: [\"127.0.0.1:7946:7946\"]\n"),
            format!(
                "      ROOMPIN_PEER: {other}\n      ROOMPIN_HTTP_PORT: {:?}\n    \
                 ports: [\"127.0.0.1:8480:8480\", \"127.0.0.1:8481:8481\"]\n",
                project.http_port()
            ),
            link_service(own, &[7946, 8480, 8481].map(|port| SocketAddrV4::new(other, port))),
        ),
    };

    format!(
        r#"# Adds Roompin to this project. 'roompin-proxy init' replaces this file. Guide: docs/docker-compose.md.

x-roompin: &roompin
  image: ${{ROOMPIN_IMAGE:-roompin}}
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  roompin:
    <<: *roompin
    restart: ${{RESTART_POLICY:-unless-stopped}}
    networks: {{ {network}: {{ aliases: [{proxy_alias}] }} }}
    environment: {{ STATE_DIRECTORY: /var/lib/roompin }}
    labels:
      traefik.enable: "false"
{proxy_settings}    volumes:
      - ./roompin/proxy:/etc/roompin:ro,z
      - roompin-state:/var/lib/roompin
    stop_grace_period: 40s

  # Copies the shard module and the scripts out of the image, and exits. The other services do not require its
  # container, which 'docker system prune' deletes.
  roompin-files:
    <<: *roompin
    command: [shard-files, /var/lib/roompin]
    network_mode: none
    volumes: [roompin-files:/var/lib/roompin]
{link}
  {web}:
    entrypoint: [/bin/sh, /roompin/start, web]
    depends_on: {{ roompin-files: {{ condition: service_completed_successfully, required: false }} }}
    networks: {{ {network}: {{ aliases: [{shard_alias}] }} }}
    environment:
      ROOMPIN_PROXY: {proxy_alias}
{web_settings}    volumes:
      - roompin-files:/roompin:ro
      # The proxy records here whether nginx may bypass it while it is down.
      - roompin-state:/var/lib/roompin:ro
      - ./roompin/nginx/site.conf:/config/nginx-custom/00-roompin.conf:ro,z
      - ./roompin/nginx/http.conf:/config/nginx/site-confs/00-roompin.conf:ro,z

  {prosody}:
    entrypoint: [/bin/sh, /prosody-plugins/mod_roompin/start, prosody]
    depends_on: {{ roompin-files: {{ condition: service_completed_successfully, required: false }} }}
    volumes:
      - roompin-files:/prosody-plugins/mod_roompin:ro
      - ./roompin/shard:/etc/roompin:ro,z

volumes:
  roompin-files:
  roompin-state:
"#
    )
}
