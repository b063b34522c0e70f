//! The writes that a reconcile has decided on, and their execution.

use controller_plan::Note;
use k8s_openapi::api::core::v1::ObjectReference;

use super::Context;
use crate::{
    apply::{self, Change, Error, Refusals, Target, Write},
    kube_client::reader::Freshness,
};

/// Something to do in the cluster.
pub(crate) enum Step {
    Write(Box<Write>),
    /// Creates and updates objects.
    Apply(Vec<Change>),
    /// Publishes an event about the resource.
    Event(Note),
    /// Fails, because the observation shows that a write would fail.
    Fail(Error),
    /// Each step is taken only if those before it have succeeded.
    Sequence(Vec<Step>),
    /// If the API server refuses one of the steps, the others are still taken.
    Independent(Vec<Step>),
    /// A refusal of this step is only logged.
    Optional(Box<Step>),
}

impl From<Write> for Step {
    fn from(write: Write) -> Self {
        Self::Write(Box::new(write))
    }
}

impl From<Note> for Step {
    fn from(note: Note) -> Self {
        Self::Event(note)
    }
}

impl Default for Step {
    /// Returns a step that does nothing.
    fn default() -> Self {
        Self::Sequence(Vec::new())
    }
}

impl Step {
    pub(super) fn sequence(steps: impl IntoIterator<Item = impl Into<Self>>) -> Self {
        Self::Sequence(steps.into_iter().map(Into::into).collect())
    }

    pub(super) fn independent(steps: impl IntoIterator<Item = impl Into<Self>>) -> Self {
        Self::Independent(steps.into_iter().map(Into::into).collect())
    }

    /// Returns how current the observation must be before this step is taken.
    pub(super) fn required_freshness(&self) -> Freshness {
        let of_target = |target: &Target| Freshness::of_kind(&target.resource.plural);

        let highest = match self {
            Self::Write(write) => Some(of_target(&write.target)),
            Self::Apply(changes) => changes.iter().map(|change| of_target(&change.target)).max(),
            Self::Event(_) => Some(Freshness::Fresh),
            Self::Fail(_) => None,
            Self::Sequence(steps) | Self::Independent(steps) => steps.iter().map(Self::required_freshness).max(),
            Self::Optional(step) => Some(step.required_freshness()),
        };
        highest.unwrap_or(Freshness::Cached)
    }

    /// Returns the steps that contain no others, in their order.
    pub(crate) fn leaves(&self) -> Vec<&Self> {
        match self {
            Self::Sequence(steps) | Self::Independent(steps) => steps.iter().flat_map(Self::leaves).collect(),
            Self::Optional(step) => step.leaves(),
            _ => vec![self],
        }
    }

    pub(super) fn has_writes(&self) -> bool {
        self.required_freshness() > Freshness::Cached
    }
}

/// Takes the steps of one reconcile.
pub(super) struct Executor<'a> {
    pub(super) context: &'a Context,
    resource: ObjectReference,
    /// The resourceVersion that this reconcile's latest write has given the resource. It replaces the observed one in
    /// the preconditions of later writes.
    pub(super) own_version: Option<String>,
}

impl<'a> Executor<'a> {
    pub(super) fn new(context: &'a Context, resource: ObjectReference) -> Self {
        Self { context, resource, own_version: None }
    }

    pub(super) fn uid(&self) -> &str {
        self.resource.uid.as_deref().unwrap_or_default()
    }

    /// Takes a step, and returns its first error. Any error other than a refusal ends the step at once.
    pub(super) async fn take(&mut self, step: Step) -> Result<(), Error> {
        match step {
            Step::Write(write) => self.send(*write).await?,
            Step::Apply(changes) => apply::apply(&self.context.client, &self.context.leadership, &changes).await?,
            Step::Event(note) => self.context.events.publish(&self.resource, &[note]).await,
            Step::Fail(error) => return Err(error),
            Step::Sequence(steps) => {
                for step in steps {
                    Box::pin(self.take(step)).await?;
                }
            }
            Step::Independent(steps) => {
                let mut refusals = Refusals::default();
                for step in steps {
                    refusals.keep(Box::pin(self.take(step)).await)?;
                }
                refusals.end()?;
            }
            Step::Optional(step) => match Box::pin(self.take(*step)).await {
                Err(error) if error.refusal().is_some() => tracing::warn!(%error, "continuing without a refused write"),
                result => result?,
            },
        }
        Ok(())
    }

    pub(super) async fn send(&mut self, mut write: Write) -> Result<(), Error> {
        let Target { resource, name, .. } = &write.target;
        let is_own = Some(&resource.kind) == self.resource.kind.as_ref() && Some(name) == self.resource.name.as_ref();
        if is_own && write.version.is_some() && self.own_version.is_some() {
            write.version.clone_from(&self.own_version);
        }

        let version = write.send(&self.context.client, &self.context.leadership).await?;
        if let Some(what) = write.log_text() {
            tracing::info!(what, "changed an object");
        }

        // Without a precondition, the new version could include a change that this reconcile has not observed.
        if is_own && write.version.is_some() {
            self.own_version = version.or(self.own_version.take());
        }
        Ok(())
    }
}
