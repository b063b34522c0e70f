//! The `oracle` provider, which launches machines from instance configurations.

mod config;
mod key;
mod signer;

use std::{collections::BTreeMap, path::Path, sync::Arc};

use async_trait::async_trait;
use http::StatusCode;
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::json;
use tokio::sync::OnceCell;

use self::signer::Signer;
use super::{
    api::{self, Api, MAX_PAGES, PAGE_SIZE, Request, Response, ResponseClass},
    input::{self, SetupError},
    provider::{Capabilities, Cloud, Error, Launch, Machine, Power, Scope, Target},
};

const API_VERSION: &str = "20160918";
const GROUP_TAG: &str = "group";
const OWNER_TAG: &str = "roompin";
/// All characters except the unreserved ones of RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Addresses of the APIs, in which `{region}` stands for a region's identifier.
pub(super) struct Urls {
    pub(super) compute: String,
    pub(super) identity: String,
}

pub(super) struct Oracle {
    urls: Urls,
    signer: Arc<Signer>,
    owner: String,
    regions: Mutex<BTreeMap<String, Arc<Region>>>,
}

struct Region {
    compute: Api,
    identity: Api,
    /// Names of the availability domains, sorted so that a repeated launch selects the same one.
    domains: OnceCell<Vec<String>>,
}

#[derive(Deserialize)]
struct Domain {
    name: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Instance {
    id: String,
    display_name: Option<String>,
    lifecycle_state: String,
    freeform_tags: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
struct Launched {
    id: String,
}

/// Checks that a value has the form of an OCID, and can therefore be used in a path or a query as it is.
fn check_ocid(field: &str, id: &str) -> Result<(), String> {
    let valid = id.chars().all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c));
    if valid && id.starts_with("ocid") && id.len() <= 255 {
        return Ok(());
    }
    Err(format!("{field}: expected an OCID, which starts with \"ocid1.\", but found {:?}", input::excerpt(id, &[])))
}

/// Checks a region's identifier, which becomes part of the host name that receives signed requests.
fn check_region(region: &str) -> Result<(), String> {
    let word = |word: &str| !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric());
    if region.len() <= 63 && region.contains('-') && region.split('-').all(word) {
        return Ok(());
    }
    Err(format!("region: expected an identifier such as us-phoenix-1, but found {:?}", input::excerpt(region, &[])))
}

/// Interprets an unsuccessful response like the retry strategy of Oracle's SDK.
fn interpret(response: &Response) -> ResponseClass {
    match (response.status, response.error_field("code").as_deref()) {
        (StatusCode::CONFLICT, Some("IncorrectState" | "LockConflict")) => ResponseClass::Transient,
        // Any other conflict can mean that an earlier launch has used the same retry token, so a machine may exist.
        (StatusCode::CONFLICT, _) => ResponseClass::Failure(Error::Uncertain),
        _ if response.error_field("message").is_some_and(|message| message.contains("Out of host capacity")) => {
            ResponseClass::Failure(Error::NoCapacity)
        }
        _ => ResponseClass::of(response),
    }
}

/// Returns the items of all pages of a list. `path` must have a query.
async fn read_pages<T: DeserializeOwned>(api: &Api, path: &str) -> Result<Vec<T>, Error> {
    let mut items = Vec::new();
    let mut request = Request::get(path.to_owned());
    for _ in 0..MAX_PAGES {
        let response = api.send(&request, interpret).await?;
        items.extend(response.json::<Vec<T>>().map_err(|error| Error::NotDone(api.context(&request, &error)))?);

        // A page can be short or empty without being the last one.
        match response.headers.get("opc-next-page").filter(|page| !page.is_empty()) {
            Some(page) => request = Request::get(format!("{path}&page={}", percent_encode(page.as_bytes(), RESERVED))),
            None => return Ok(items),
        }
    }

    Err(Error::NotDone(api.context(&request, &format!("the list has more than {MAX_PAGES} pages"))))
}

impl Region {
    async fn domain(&self, compartment: &str, sequence: u64) -> Result<&str, Error> {
        let load = || async {
            let path = format!("/{API_VERSION}/availabilityDomains?compartmentId={compartment}");
            let domains = api::with_list_timeout(read_pages::<Domain>(&self.identity, &path)).await?;

            let mut names: Vec<_> = domains.into_iter().map(|domain| domain.name).collect();
            names.sort();
            if names.is_empty() {
                Err(Error::NotDone("the region has no availability domain".into()))
            } else {
                Ok(names)
            }
        };

        let names = self.domains.get_or_try_init(load).await?;
        Ok(&names[usize::try_from(sequence).unwrap_or_default() % names.len()])
    }
}

impl Oracle {
    pub(super) fn new(urls: Urls, config: &Path, profile: Option<&str>, owner: &str) -> Result<Self, SetupError> {
        input::check_text("--name", owner)?;
        let signer = Arc::new(config::load(config, profile)?);
        let oracle = Self { urls, signer, owner: owner.to_owned(), regions: Mutex::default() };

        // Create the clients of an arbitrary region, so that invalid URLs are reported at startup.
        oracle.create_region("us-phoenix-1")?;
        Ok(oracle)
    }

    fn create_region(&self, region: &str) -> Result<Region, String> {
        check_region(region)?;
        let api = |flag: &str, url: &str| {
            let url = api::parse_url(&url.replace("{region}", region)).map_err(|error| format!("{flag}: {error}"));
            url.map(|url| Api::new(url, self.signer.clone()))
        };

        Ok(Region {
            compute: api("--oracle-compute-url", &self.urls.compute)?,
            identity: api("--oracle-identity-url", &self.urls.identity)?,
            domains: OnceCell::new(),
        })
    }

    fn region(&self, name: &str) -> Result<Arc<Region>, Error> {
        let name = name.to_ascii_lowercase();
        let mut regions = self.regions.lock();
        if let Some(region) = regions.get(&name) {
            return Ok(region.clone());
        }

        let region = Arc::new(self.create_region(&name).map_err(Error::NotDone)?);
        regions.insert(name, region.clone());
        Ok(region)
    }

    fn machine(&self, instance: Instance) -> Option<Machine> {
        let power = match instance.lifecycle_state.as_str() {
            "TERMINATED" => return None,
            "TERMINATING" => Power::Terminating,
            "PROVISIONING" | "STARTING" => Power::Starting,
            "STOPPING" | "STOPPED" => Power::Stopped,
            _ => Power::Running,
        };

        let tags = instance.freeform_tags.unwrap_or_default();
        let tag = |name: &str| tags.iter().find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value);
        let group = tag(GROUP_TAG).cloned();
        let ours = tag(OWNER_TAG) == Some(&self.owner);
        let name = instance.display_name.unwrap_or_default();
        (ours || group.is_some()).then_some(Machine { id: instance.id, name, group, ours, power })
    }
}

#[async_trait]
impl Cloud for Oracle {
    fn capabilities(&self) -> Capabilities {
        Capabilities { list: true, delete: true, repeat_launch: true }
    }

    fn check(&self, target: &Target, _groups: &[String]) -> Result<(), String> {
        input::check_text("name", &target.group)?;
        check_region(&target.region)?;
        check_ocid("compartmentId", &target.compartment_id)?;
        check_ocid("instanceConfigurationId", &target.instance_configuration_id)
    }

    fn scope(&self, target: &Target) -> Scope {
        Scope { region: target.region.to_ascii_lowercase(), compartment_id: target.compartment_id.clone() }
    }

    /// A launch tries only one availability domain. Trying a second one would need a second retry token, and a repeated
    /// launch could then succeed in both domains.
    async fn launch(&self, launch: &Launch) -> Result<String, Error> {
        let target = &launch.target;
        self.check(target, &[]).map_err(Error::NotDone)?;

        let region = self.region(&target.region)?;
        let domain = region.domain(&target.compartment_id, launch.sequence).await?;

        let body = json!({
            "instanceType": "compute",
            "launchDetails": {
                "availabilityDomain": domain,
                // Override the compartment of the instance configuration. If that were another one, listing the group's
                // compartment would not find the machine.
                "compartmentId": target.compartment_id,
                "displayName": launch.name,
                "freeformTags": {GROUP_TAG: target.group, OWNER_TAG: self.owner},
            },
        });

        let path = format!("/{API_VERSION}/instanceConfigurations/{}/actions/launch", target.instance_configuration_id);
        let request = Request::post(path, &body).with_idempotency_key("opc-retry-token", &launch.token);
        let launched: Launched = (region.compute.send(&request, interpret).await?.json())
            .map_err(|error| Error::Uncertain(region.compute.context(&request, &error)))?;
        Ok(launched.id)
    }

    async fn list(&self, scope: &Scope, _groups: &[String], _regions: &[String]) -> Result<Vec<Machine>, Error> {
        let compartment = &scope.compartment_id;
        check_ocid("compartmentId", compartment).map_err(Error::NotDone)?;
        let region = self.region(&scope.region)?;

        // Sort by ascending creation time, so that new instances do not shift the pages that remain to be read.
        let path = format!(
            "/{API_VERSION}/instances?compartmentId={compartment}&limit={PAGE_SIZE}&sortBy=TIMECREATED&sortOrder=ASC"
        );
        let instances = api::with_list_timeout(read_pages::<Instance>(&region.compute, &path)).await?;

        let by_id: BTreeMap<_, _> = instances.into_iter().map(|instance| (instance.id.clone(), instance)).collect();
        Ok(by_id.into_values().filter_map(|instance| self.machine(instance)).collect())
    }

    /// Deletes an instance. A 404 response counts as a failure, because Oracle also sends it if a permission is
    /// missing, so it does not prove that the machine is gone.
    async fn delete(&self, target: &Target, id: &str) -> Result<(), Error> {
        check_ocid("instance", id).map_err(Error::NotDone)?;
        let request = Request::delete(format!("/{API_VERSION}/instances/{id}"));
        self.region(&target.region)?.compute.send(&request, interpret).await.map(drop)
    }
}

#[cfg(test)]
mod tests;
