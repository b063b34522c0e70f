//! Specs of the authentication methods.

use k8s_openapi::api::core::v1::{ConfigMapKeySelector, SecretKeySelector};
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::{ObjectName, schema};

/// Settings for authentication with a user name and password.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccountsSpec {
    /// Name of a Secret that maps user names to passwords. Changes take effect without a restart.
    pub secret_name: ObjectName,

    /// Allows guests to join a conference that an authenticated user has started. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub guests: bool,
}

/// Settings for authentication with JSON Web Tokens (JWT).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.secret) != has(self.asapKeyServer)").message(
    "write either 'secret' (a key that you share with the issuer) or 'asapKeyServer' (the address of its public keys)"
))]
pub struct JwtSpec {
    /// Application ID. A token's `iss` claim must match it, unless `acceptedIssuers` is set.
    #[schemars(length(min = 1, max = 253))]
    pub app_id: String,

    /// Reference to the Secret key that holds the shared signing key. Set exactly one of `secret` and `asapKeyServer`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::compact::<SecretKeySelector>")]
    pub secret: Option<SecretKeySelector>,

    /// HTTP or HTTPS URL of the server that provides the issuers' public keys. Set exactly one of `secret` and
    /// `asapKeyServer`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = Rule::new("self.startsWith('https://') || self.startsWith('http://')").message("write an address that begins with https://"))]
    #[schemars(length(max = 2048))]
    pub asap_key_server: Option<String>,

    /// Accepted values of the `iss` claim.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted_issuers: Vec<String>,

    /// Accepted values of the `aud` claim. If unset, any audience is accepted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted_audiences: Vec<String>,

    /// Allows anyone to join and start conferences without a token. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub allow_empty: bool,

    /// Allows guests without a token to join a conference that an authenticated user has started. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub guests: bool,

    /// Login URL to which users without a token are redirected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auth_url: Option<String>,
}

/// Settings for authentication against an LDAP directory.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct LdapSpec {
    /// URL of the directory, such as `ldaps://ldap.example.org`. Separate several URLs with spaces.
    pub url: String,

    /// Entry below which users are searched, such as `ou=people,dc=example,dc=org`.
    #[serde(rename = "baseDN")]
    pub base_dn: String,

    /// Account that searches for users. Requires `bindPassword`. If unset, the search is anonymous.
    #[serde(default, rename = "bindDN", skip_serializing_if = "Option::is_none")]
    pub bind_dn: Option<String>,

    /// Reference to the Secret key that holds the password of `bindDN`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::compact::<SecretKeySelector>")]
    pub bind_password: Option<SecretKeySelector>,

    /// Search filter, in which `%u` is the user name. For Active Directory, use `(sAMAccountName=%u)`. Defaults to
    /// `uid=%u`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<String>,

    /// Encrypts an `ldap://` connection with StartTLS. Defaults to false.
    #[serde(default, rename = "startTLS", skip_serializing_if = "schema::is_false")]
    pub start_tls: bool,

    /// Reference to the ConfigMap key that holds the certificate of the directory's authority, in PEM format. Public
    /// authorities are always trusted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::compact::<ConfigMapKeySelector>")]
    pub ca: Option<ConfigMapKeySelector>,

    /// Allows guests to join a conference that an authenticated user has started. Defaults to false.
    #[serde(default, skip_serializing_if = "schema::is_false")]
    pub guests: bool,
}
