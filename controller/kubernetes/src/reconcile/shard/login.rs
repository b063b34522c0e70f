//! Gives a shard its own copies of the login values, once they have been validated.

use controller_api::{COPY_OF, JITSI_LABEL};
use controller_objects::{
    build::{
        Object, ShardObjects,
        login::{self, Data, LoginValues, Source},
        signalling_revision,
    },
    model::ShardModel,
    validate::{self, Defaults, DependencyKind},
};
use k8s_openapi::api::core::v1::{PodSpec, Secret};
use kube::ResourceExt;

use super::observe::ShardObservation;
use crate::{apply::Error, kube_client::reader::Reader, observe};

/// Spec paths of the login settings. A validation problem at one of them means that the login could admit users who
/// should be refused.
const LOGIN_PATHS: [&str; 5] = ["spec.jwt", "spec.jwt.secret", "spec.ldap", "spec.accounts", "spec.variables"];

/// The preferred origin of login values that the shard has not copied yet.
#[derive(Clone, Copy)]
enum Origin {
    /// The Secret or ConfigMap that the spec names.
    Source,
    /// The copy of another shard with the same revision of the source, or else the source.
    Sibling,
}

impl ShardObservation {
    /// Returns the login values with which the shard runs, or `None` if no valid ones are available.
    pub(super) async fn read_login_values(
        &self,
        reader: &Reader,
        defaults: &Defaults,
    ) -> Result<Option<LoginValues>, Error> {
        let Some(model) = &self.model else { return Ok(None) };

        // A shard that copies an outdated one needs the values that the source had at that time.
        let is_copy = self.shard.annotations().contains_key(COPY_OF);
        let origins = if is_copy { [Origin::Sibling, Origin::Source] } else { [Origin::Source, Origin::Sibling] };

        for origin in origins {
            let mut values = Vec::new();
            let mut is_complete = true;
            for source in login::sources(model) {
                let own = self.live.typed::<Secret>("Secret", &source.copy_name(model));
                let data = match own.filter(|own| source.is_copied_in(own)) {
                    Some(own) => Some(own.data.unwrap_or_default()),
                    None => {
                        is_complete = false;
                        fetch(reader, model, &source, origin).await?
                    }
                };
                values.push((source, data));
            }

            let values = LoginValues(values);
            if (is_complete && self.rejection.is_none()) || self.is_valid(reader, defaults, model, &values).await? {
                return Ok(Some(values));
            }
        }
        Ok(None)
    }

    /// Validates the spec with exactly these values, because the sources may have changed since it was last validated.
    async fn is_valid(
        &self,
        reader: &Reader,
        defaults: &Defaults,
        model: &ShardModel,
        values: &LoginValues,
    ) -> Result<bool, Error> {
        let dependencies = validate::dependencies(&self.shard.spec.template);
        let mut existing = observe::existing(reader, &model.namespace, &dependencies).await?;
        for (source, data) in &values.0 {
            let Some(data) = data else { continue };

            // The source can have further keys that the spec needs, such as passwords.
            let found = observe::data(reader, &model.namespace, kind(source), &source.name).await?;
            let data = source.restore(data, found.map(|(_, data)| data).unwrap_or_default());

            existing.variables.remove(&(kind(source), source.name.clone()));
            for dependency in dependencies.iter().filter(|one| (one.kind, &one.name) == (kind(source), &source.name)) {
                existing.insert(dependency, &data);
            }
        }

        // Other problems keep a shard from being created, but not from being repaired.
        let Err(invalid) = validate::shard(&self.shard, defaults, Some(&existing)) else {
            return Ok(true);
        };
        let breaks_login = invalid.0.iter().any(|problem| LOGIN_PATHS.contains(&problem.path.as_str()));
        Ok(!breaks_login && self.status.state.is_some())
    }

    /// Adds the copies to `objects`, and makes the workloads read them. A running workload that reads a source itself is
    /// left unchanged until it restarts for another reason.
    pub(super) fn read_login_from_copies(&self, objects: &mut ShardObjects, model: &ShardModel, values: &LoginValues) {
        let mut is_restarting = None;
        let mut copies = Vec::new();

        for (source, data) in &values.0 {
            let Some(data) = data else { continue };
            copies.push(source.copy(model, data.clone()));

            let workloads = [&mut objects.prosody, &mut objects.jicofo].into_iter().chain(&mut objects.others);
            for workload in workloads.filter(|workload| login::is_login_workload(workload)) {
                let running = self.running_pod(workload);
                let reads_source =
                    running.iter().flat_map(|pod| pod.containers.first()).any(|one| source.is_read_by(one));
                if reads_source && !*is_restarting.get_or_insert_with(|| self.is_restarting(model)) {
                    continue;
                }

                let pod = workload.pod_template_mut().and_then(|template| template.spec.as_mut());
                if let Some(main) = pod.and_then(|pod| pod.containers.first_mut()) {
                    source.redirect(main, &source.copy_name(model));
                }
            }
        }
        objects.modules.extend(copies);
    }

    fn is_restarting(&self, model: &ShardModel) -> bool {
        let running = observe::signalling_revision(&self.live, &model.name, self.status.signalling_revision.as_deref());
        running != Some(signalling_revision(model))
    }

    /// Returns the pod spec of the existing workload.
    pub(super) fn running_pod(&self, workload: &Object) -> Option<PodSpec> {
        let live = self.live.get(&workload.kind(), workload.name())?;
        serde_json::from_value(live.data["spec"]["template"]["spec"].clone()).ok()
    }
}

async fn fetch(reader: &Reader, model: &ShardModel, source: &Source, origin: Origin) -> Result<Option<Data>, Error> {
    if let (Origin::Sibling, Some(jitsi)) = (origin, &model.jitsi) {
        let selector = format!("{JITSI_LABEL}={jitsi},app.kubernetes.io/component={}", login::COMPONENT);
        let copies = reader.list(&reader.api::<Secret>(&model.namespace), &selector).await?;

        if let Some(copy) = copies.into_iter().find(|copy| source.is_copied_in(copy)) {
            return Ok(Some(copy.data.unwrap_or_default()));
        }
    }

    Ok(observe::data(reader, &model.namespace, kind(source), &source.name).await?.map(|(_, data)| data))
}

fn kind(source: &Source) -> DependencyKind {
    if source.is_secret { DependencyKind::Secret } else { DependencyKind::ConfigMap }
}
