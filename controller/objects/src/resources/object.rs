//! A type that holds any Kubernetes object that the controller builds, and helpers for such objects.

use k8s_openapi::{
    api::{
        apps::v1::{DaemonSet, Deployment, StatefulSet},
        core::v1::{ConfigMap, PodTemplateSpec, Secret, Service, ServiceAccount},
        networking::v1::{Ingress, NetworkPolicy},
        policy::v1::PodDisruptionBudget,
        rbac::v1::{Role, RoleBinding},
    },
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use kube::core::{DynamicObject, GroupVersionKind, Resource};
use serde::Serialize;
use serde_json::Value;

macro_rules! kinds {
    ($($kind:ident),+ $(,)?) => {
        /// A Kubernetes object of any kind that the controller builds.
        #[derive(Clone, Debug, PartialEq)]
        #[allow(clippy::large_enum_variant, reason = "only a few objects exist at a time")]
        pub enum Object {
            $(#[doc = concat!("A ", stringify!($kind), ".")] $kind($kind),)+
            /// An object of a kind that has no Rust type here.
            Dynamic(DynamicObject),
        }

        $(impl From<$kind> for Object {
            fn from(object: $kind) -> Self {
                Self::$kind(object)
            }
        })+

        impl Object {
            /// Returns the object's group, version and kind.
            pub fn gvk(&self) -> GroupVersionKind {
                match self {
                    $(Self::$kind(_) => GroupVersionKind::gvk(
                        &$kind::group(&()), &$kind::version(&()), &$kind::kind(&()),
                    ),)+
                    Self::Dynamic(object) => object
                        .types
                        .as_ref()
                        .and_then(|types| GroupVersionKind::try_from(types).ok())
                        .unwrap_or_else(|| GroupVersionKind::gvk("", "", "")),
                }
            }

            /// Returns the object's metadata.
            pub fn meta(&self) -> &ObjectMeta {
                match self {
                    $(Self::$kind(object) => &object.metadata,)+
                    Self::Dynamic(object) => &object.metadata,
                }
            }

            /// Returns the object with an additional annotation.
            pub(crate) fn annotated(mut self, key: &str, value: &str) -> Self {
                self.meta_mut().annotations.get_or_insert_default().insert(key.to_owned(), value.to_owned());
                self
            }

            pub fn meta_mut(&mut self) -> &mut ObjectMeta {
                match self {
                    $(Self::$kind(object) => &mut object.metadata,)+
                    Self::Dynamic(object) => &mut object.metadata,
                }
            }

            /// Returns the JSON document that is applied, including `apiVersion` and `kind`.
            pub fn document(&self) -> Value {
                match self {
                    $(Self::$kind(object) => to_json(object),)+
                    Self::Dynamic(object) => to_json(object),
                }
            }
        }
    };
}

kinds!(
    ConfigMap,
    DaemonSet,
    Deployment,
    Ingress,
    NetworkPolicy,
    PodDisruptionBudget,
    Role,
    RoleBinding,
    Secret,
    Service,
    ServiceAccount,
    StatefulSet,
);

impl From<DynamicObject> for Object {
    fn from(object: DynamicObject) -> Self {
        Self::Dynamic(object)
    }
}

impl Object {
    /// Returns the object's name.
    pub fn name(&self) -> &str {
        self.meta().name.as_deref().unwrap_or_default()
    }

    /// Returns the name of the object's kind, such as `Deployment`.
    pub fn kind(&self) -> String {
        self.gvk().kind
    }

    /// Returns the pod template if the object is a workload.
    pub fn pod_template(&self) -> Option<&PodTemplateSpec> {
        match self {
            Self::DaemonSet(object) => object.spec.as_ref().map(|spec| &spec.template),
            Self::Deployment(object) => object.spec.as_ref().map(|spec| &spec.template),
            Self::StatefulSet(object) => object.spec.as_ref().map(|spec| &spec.template),
            _ => None,
        }
    }

    /// Like [`Self::pod_template`], but returns a mutable reference.
    pub fn pod_template_mut(&mut self) -> Option<&mut PodTemplateSpec> {
        match self {
            Self::DaemonSet(object) => object.spec.as_mut().map(|spec| &mut spec.template),
            Self::Deployment(object) => object.spec.as_mut().map(|spec| &mut spec.template),
            Self::StatefulSet(object) => object.spec.as_mut().map(|spec| &mut spec.template),
            _ => None,
        }
    }
}

/// Serialises an object. This cannot fail for k8s-openapi types; if it did, applying the resulting null would report an
/// error.
fn to_json(object: &impl Serialize) -> Value {
    serde_json::to_value(object).unwrap_or_default()
}

/// Optional resource kinds, and whether the cluster supports them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Kinds {
    /// `monitoring.coreos.com/v1 PodMonitor`.
    pub pod_monitor: bool,
    /// `gateway.networking.k8s.io/v1 HTTPRoute`.
    pub http_route: bool,
}

impl Kinds {
    /// Returns the group, version and kind of PodMonitor.
    pub(crate) fn pod_monitor_gvk() -> GroupVersionKind {
        GroupVersionKind::gvk("monitoring.coreos.com", "v1", "PodMonitor")
    }

    /// Returns the group, version and kind of HTTPRoute.
    pub(crate) fn http_route_gvk() -> GroupVersionKind {
        GroupVersionKind::gvk("gateway.networking.k8s.io", "v1", "HTTPRoute")
    }
}

/// Returns a checksum of the value's JSON form as 16 hex digits.
pub fn checksum(value: &impl Serialize) -> String {
    let bytes = serde_json::to_vec(value).unwrap_or_default();
    blake3::hash(&bytes).to_hex()[..16].to_owned()
}

/// Returns `None` for an empty list, because server-side apply would take ownership of a field that is set to an empty
/// list.
pub(crate) fn non_empty<T>(list: Vec<T>) -> Option<Vec<T>> {
    (!list.is_empty()).then_some(list)
}
