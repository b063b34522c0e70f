//! Configuration reload on SIGHUP or `POST /v1/reload`. A valid file is applied; an invalid file changes nothing.

mod renames;

use std::{collections::BTreeSet, path::PathBuf, sync::Arc, time::Duration};

use proxy_acme as acme;
use proxy_acme::Acme;
use proxy_api::reload::RefusedReload;
use proxy_base::{
    events::{Category, Severity},
    installation::Installation,
    liveness::TASKS,
    log::LogHandle,
};
use proxy_config::{Config, secret, shard_tls::ClientTls};
use proxy_http::{ProxyState, limits::Capacity, settings::Settings, tls::Tls};
use proxy_media::MediaRouter;
use proxy_routing::{
    replicas::{ClusterHandle, mesh::Keys},
    shards::{
        discovery::{DiscoveryHandle, lookups, source_names},
        probe::ProberHandle,
        updates::{ShardUpdates, registry_settings},
    },
};
use proxy_status::{admin::AdminState, findings::Advice};

use super::metrics::LifecycleMetrics;

const MODULE_REMOVED: &str = "shard_module is removed: new meetings wait for up to two minutes after the last replica has \
    stopped polling, unless you delete the module's key file on each shard";

/// Handles to the components that a reload updates.
pub(crate) struct Reloader {
    pub(super) path: PathBuf,
    /// The active configuration.
    pub(super) config: Config,
    pub(super) log: LogHandle,
    pub(super) metrics: Arc<LifecycleMetrics>,
    pub(super) shared: Arc<ProxyState>,
    pub(super) admin: AdminState,
    pub(super) updates: ShardUpdates,
    pub(super) discovery: DiscoveryHandle,
    pub(super) prober: ProberHandle,
    pub(super) tls: Option<Arc<Tls>>,
    pub(super) acme: Option<Acme>,
    pub(super) media: Option<MediaRouter>,
}

/// A validated configuration and the secrets that it refers to, all loaded before anything is changed.
struct LoadedConfig {
    config: Config,
    warnings: Vec<String>,
    token: Option<String>,
    keys: Option<Keys>,
    client_tls: Option<ClientTls>,
    settings: Settings,
    capacity: Capacity,
    acme: Option<acme::Settings>,
}

impl Reloader {
    /// Applies the configuration file, and returns its warnings. The result is also logged and shown on the status
    /// page.
    pub(super) async fn reload(&mut self) -> Result<Vec<String>, RefusedReload> {
        let new = self.read().await;
        self.apply(new).await
    }

    /// Like [`Self::reload`], but returns `None` without reporting a failure if the change needs an upgrade.
    pub(super) async fn reload_if_possible(&mut self) -> Option<Result<Vec<String>, RefusedReload>> {
        // An upgrade cannot apply a change in `rooms`, because the old and new process must compute the same room keys.
        let is_upgradable =
            |fields: &[String]| !fields.is_empty() && !fields.iter().any(|field| field.starts_with("rooms."));
        match self.read().await {
            Err(refused) if is_upgradable(&refused.restart_required) => None,
            new => Some(self.apply(new).await),
        }
    }

    async fn apply(&mut self, new: Result<LoadedConfig, RefusedReload>) -> Result<Vec<String>, RefusedReload> {
        let result = match new {
            Ok(new) => self.replace(new).await,
            Err(refused) => Err(refused),
        };

        self.metrics.reloaded(result.is_ok());
        self.admin.set_refused_reload(result.as_ref().err());
        let events = &self.shared.routing.events;
        match &result {
            Ok(_) => {
                events.record(Category::Proxy, Severity::Info, None, "the configuration was reloaded");
                tracing::info!("configuration reloaded");
            }
            Err(RefusedReload { error, advice, .. }) => {
                let text = format!("configuration reload refused: {}", error.lines().next().unwrap_or_default());
                events.record(Category::Proxy, Severity::Bad, None, text);
                tracing::error!(
                    "the new configuration was refused, and the old one stays in force:\n{error}\n{advice}"
                );
            }
        }

        result
    }

    async fn read(&self) -> Result<LoadedConfig, RefusedReload> {
        let file = self.path.display();
        let fixable = |error: String| RefusedReload {
            error,
            restart_required: Vec::new(),
            advice: format!(
                "Correct this and reload again; 'roompin-proxy check --config {file}' validates the file \
                 without applying it."
            ),
        };

        let path = self.path.clone();
        let loaded = TASKS.file_io("configuration reload", move || Config::load(&path)).await;
        let mut loaded =
            loaded.map_err(|error| fixable(error.to_string()))?.map_err(|errors| fixable(errors.to_string()))?;

        let mut warnings: Vec<_> = loaded.warnings.iter().map(|warning| format!("{file}:{warning}")).collect();
        if self.admin.modules.is_enabled() && loaded.config.shard_module.is_none() {
            warnings.push(MODULE_REMOVED.into());
        }
        for warning in &warnings {
            tracing::warn!("{warning}");
        }

        let capacity = super::capacity::fit(&mut loaded.config);
        let config = loaded.config;
        renames::check(&self.config.shards, &config.shards, &self.shared.routing.router)?;

        let needs_restart = self.config.reload_refusals(&config);
        if !needs_restart.is_empty() {
            let advice = if !can_upgrade(&self.config, &config) {
                "Restart the proxy for such changes; an in-place upgrade cannot apply them.".into()
            } else {
                let advice = if self.config.upgrade.is_some() { Advice::Upgrade } else { Advice::Restart };
                advice.text(Installation::detect()).replace("FILE", &file.to_string())
            };
            let fields = needs_restart.iter().filter_map(|line| line.split_once(':'));
            let restart_required = fields.map(|(field, _)| field.to_owned()).collect();
            return Err(RefusedReload { error: needs_restart.join("\n"), advice, restart_required });
        }

        // The secret files were just validated, but may have been removed since.
        let token = config.admin.token_file.as_deref().map(secret::read_token).transpose();
        let token = token.map_err(|error| fixable(format!("admin.token_file {error}")))?;
        let keys = config.cluster.as_ref().map(Keys::load).transpose();
        let keys = keys.map_err(|(field, error)| fixable(format!("{field} {error}")))?;
        let client_tls = ClientTls::from_shards(&config.shards).map_err(|error| fixable(error.to_string()))?;

        let copy = config.clone();
        let settings = TASKS.file_io("configuration reload", move || Settings::of(&copy)).await;
        let settings =
            settings.map_err(|error| fixable(error.to_string()))?.map_err(|error| fixable(error.to_string()))?;
        let acme = acme::Settings::of(&config).map_err(|error| fixable(error.to_string()))?;

        Ok(LoadedConfig { config, warnings, token, keys, client_tls, settings, acme, capacity })
    }

    async fn replace(&mut self, new: LoadedConfig) -> Result<Vec<String>, RefusedReload> {
        let LoadedConfig { config, warnings, token, keys, client_tls, settings, acme, capacity } = new;

        // This is the last step that can fail and the first that takes effect, which keeps the reload atomic.
        if let (Some(tls), Some(settings)) = (self.tls.clone(), config.tls.clone()) {
            let advice = "Correct this and reload again.".into();
            let replace = move || tls.replace(&settings).map_err(|error| error.to_string());
            let replaced = TASKS.file_io("configuration reload", replace).await;
            replaced.unwrap_or_else(|error| Err(error.to_string())).map_err(|error| RefusedReload {
                error: format!("tls: {error}"),
                advice,
                restart_required: Vec::new(),
            })?;
        }

        self.shared.budgets.set_capacity(capacity);
        self.shared.connector.set(client_tls);
        self.shared.connector.set_send_proxy(config.shards.send_proxy);
        self.shared.connector.set_site(config.jitsi.clone());
        self.shared.routing.set_site(config.jitsi.as_ref());
        self.shared.settings.store(Arc::new(settings));
        self.admin.modules.configure(&config);
        self.admin.meeting_check.configure(&config, &self.shared.routing);

        let connections_differ =
            self.config.shards.tls != config.shards.tls || self.config.shards.send_proxy != config.shards.send_proxy;
        if connections_differ {
            // Close pooled connections, because they were opened with the old settings.
            self.shared.pools.iter().for_each(|pool| pool.sweep(Duration::ZERO));
        }

        self.admin.set_token(token.as_deref());
        let mesh = self.shared.routing.cluster.as_ref().and_then(ClusterHandle::mesh);
        if let (Some(mesh), Some(keys)) = (mesh, keys) {
            mesh.set_keys(keys);
        }

        self.apply_settings(config).await;
        // This comes last, so that the listeners respond to challenges for new domains before an order starts.
        if let Some(handle) = &self.acme {
            handle.replace(acme);
        }
        Ok(warnings)
    }

    async fn apply_settings(&mut self, new: Config) {
        if let Err(error) = self.log.set(&new.log) {
            tracing::error!("log: {error}");
        }

        self.shared.routing.router.set_rules(Arc::clone(&new.rooms.prefer));
        self.admin.configure(&new);
        self.shared.metrics.relays.configure(&new);
        self.shared.routing.router.set_limits(new.rooms.ttl, new.rooms.max_pins);

        if let (Some(cluster), Some(handle)) = (&new.cluster, &self.shared.routing.cluster)
            && let Some(mesh) = handle.mesh()
        {
            mesh.set_peers(cluster.peers.clone(), cluster.servers.clone());
            handle.set_claim_timeout(cluster.claim_timeout).await;
        }

        self.prober.replace(&new.probes);
        // Update the shard registry after reconfiguring the health checks, so that late results from a disabled health
        // check are ignored.
        self.updates.publish(&self.shared.routing.router.set_registry(registry_settings(&new.probes)));
        self.updates.publish(&self.shared.routing.router.set_last_resort(new.rooms.fail_over_to_drained));

        if new.shards.is_empty() {
            self.shared.readiness.set_needs_shard(false);
        }
        self.shared.routing.router.set_lookups(lookups(&new.shards));
        self.discovery.replace(&new.shards).await;
        let [before, after] = [&self.config, &new].map(|config| source_names(&config.shards).collect::<BTreeSet<_>>());
        for removed in before.difference(&after) {
            self.updates.forget_source(removed);
        }

        if let (Some(router), Some(media)) = (&self.media, &new.media) {
            router.replace(media);
        }

        super::restrictions::record(&new).await;
        super::last_valid::record(self.path.clone()).await;
        self.config = new;
    }
}

/// Returns whether an in-place upgrade could apply the new configuration, provided that there is an upgrade socket.
fn can_upgrade(old: &Config, new: &Config) -> bool {
    let [old_socket, new_socket] = [old, new].map(|config| config.upgrade.as_ref().map(|upgrade| &upgrade.socket));
    old_socket == new_socket
        && old.rooms.key_file == new.rooms.key_file
        && old.rooms.tenant_in_key == new.rooms.tenant_in_key
        && new.haproxy.is_none()
}
