//! Handles resources that the API server accepts but the controller cannot parse. This happens because parts of the CRD
//! schema accept arbitrary fields, and because CRDs change between releases.

use controller_plan::Note;
use kube::{
    Resource,
    api::{ApiResource, DynamicObject},
    core::NamespaceResourceScope,
};

use super::{Context, Error, status};
use crate::status::Rejection;

/// Reports a malformed resource in its status and an event. Returns the error with which the reconcile ends.
pub(super) async fn report<K>(context: &Context, object: &DynamicObject, why: String) -> Error
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
{
    let rejection = Rejection::malformed(&why);
    match status::write_rejection::<K>(context, &object.metadata, &object.data, &rejection).await {
        Ok(false) => return Error::Malformed(why),
        Ok(true) => {}
        // The API server rejects status updates for a resource that violates its CRD schema.
        Err(refused) if refused.refusal().is_some() => tracing::debug!(error = %refused, "failed to write status"),
        Err(write_error) => return write_error.into(),
    }

    let note =
        Note::warning("Malformed", format!("{}. Reconciliation is suspended until this is fixed.", rejection.text));
    context.events.publish(&object.object_ref(&ApiResource::erase::<K>(&())), &[note]).await;
    Error::Malformed(why)
}
