//! Describes a request in the terms of an RBAC rule.

use http::{Method, Request};

/// The user, verb and resource of a request to the API server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequestInfo {
    /// The identity that was given to `client_as`.
    pub user: String,
    /// `get`, `list`, `watch`, `create`, `update`, `patch`, `delete` or `deletecollection`.
    pub verb: &'static str,
    /// The API group; empty for the core group.
    pub group: String,
    /// The resource's plural, with a subresource as in `pods/status`; empty for discovery, `/version` and the like.
    pub resource: String,
    /// The namespace in the path, if any.
    pub namespace: Option<String>,
    /// The object's name, if it is in the path.
    pub name: Option<String>,
    /// The path, without its query.
    pub path: String,
    /// The resource version at which a watch starts.
    pub(super) version: Option<u64>,
    dry_run: bool,
    apply: bool,
}

impl RequestInfo {
    pub(super) fn from_request<B>(user: &str, request: &Request<B>) -> Self {
        let path = request.uri().path();
        let query = request.uri().query().unwrap_or_default();
        let parameter = |name: &str| query.split('&').find_map(|one| one.strip_prefix(name)?.strip_prefix('='));
        let parts: Vec<&str> = path.trim_matches('/').split('/').collect();
        let (group, parts) = match parts.as_slice() {
            ["api", _, parts @ ..] => ("", parts),
            ["apis", group, _, parts @ ..] => (*group, parts),
            _ => ("", &[][..]),
        };
        let (namespace, parts) = match parts {
            ["namespaces", namespace, parts @ ..] if !parts.is_empty() => (Some((*namespace).to_owned()), parts),
            parts => (None, parts),
        };
        let name = parts.get(1).map(|name| (*name).to_owned());
        let watches = parameter("watch").is_some_and(|yes| matches!(yes, "true" | "1"));
        let verb = match (request.method(), &name) {
            (&Method::GET, Some(_)) => "get",
            (&Method::GET, None) if watches => "watch",
            (&Method::GET, None) => "list",
            (&Method::POST, _) => "create",
            (&Method::PUT, _) => "update",
            (&Method::PATCH, _) => "patch",
            (_, Some(_)) => "delete",
            (_, None) => "deletecollection",
        };
        let resource = parts.first().map_or("", |resource| resource);
        let subresource = parts.get(2).map(|sub| format!("/{sub}")).unwrap_or_default();
        Self {
            user: user.to_owned(),
            verb,
            group: group.to_owned(),
            resource: format!("{resource}{subresource}"),
            namespace,
            name,
            path: path.to_owned(),
            version: parameter("resourceVersion").and_then(|version| version.parse().ok()),
            dry_run: parameter("dryRun").is_some(),
            apply: verb == "patch" && subresource.is_empty() && parameter("fieldManager").is_some(),
        }
    }

    /// Returns whether this request can modify an object.
    #[must_use]
    pub fn is_write(&self) -> bool {
        !self.resource.is_empty() && !self.dry_run && !matches!(self.verb, "get" | "list" | "watch")
    }

    /// Returns the verbs that a Role must grant. A server-side apply also needs `create`, because it creates a missing
    /// object.
    pub fn verbs(&self) -> impl Iterator<Item = &'static str> {
        [Some(self.verb), self.apply.then_some("create")].into_iter().flatten()
    }
}
