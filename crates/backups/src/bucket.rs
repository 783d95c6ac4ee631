//! Backups in a bucket of an S3-compatible store.
//!
//! Requests are as plain as S3 has them, so that every such store takes them: the bucket stands in the path, checksums
//! are in headers, no body is chunked and none has a trailer. All parts but the last one have the same size. A backup
//! appears when its last request is answered; until then there is nothing under its name.

mod answer;
mod files;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
#[cfg(test)]
mod listing_tests;
mod sign;

use std::fmt;
use std::io::{self, Read};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::{Buf, Bytes, BytesMut};
use futures_util::StreamExt;
use http::header::HOST;
use http::{HeaderName, HeaderValue, Method, Request, StatusCode, Uri};
use jiff::Timestamp as Moment;
use key_service::Barrier;
use md5::{Digest, Md5};
use net::{Answered, Trust};
use sha2::Sha256;
use storage::backup::BackupSum;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use self::answer::{Element, elements, refusal};
use self::sign::{Signed, encoded};
use crate::error::PlaceError;
use crate::listing::Entry;
use crate::name::BackupName;
use crate::place::{Pieces, Written, blocking};

pub use self::sign::Credentials;

/// Beginning of the address of a bucket.
pub(crate) const SCHEME: &str = "s3://";
/// The region of a store that has none.
const DEFAULT_REGION: &str = "us-east-1";
/// Bytes of a part. A store takes 10,000 of them.
const PART_BYTES: usize = 16 << 20;
/// Attempts at a request. Each can be repeated without harm.
const ATTEMPTS: u32 = 4;
/// Pause before the second attempt; it doubles with each.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Time for a request with its body, up to the beginning of the answer.
const REQUEST_TIMEOUT: Duration = Duration::from_mins(5);
/// Time for each piece of an answer.
const READ_TIMEOUT: Duration = Duration::from_mins(1);
/// Bytes of an answer that is no backup: a page of a listing.
const ANSWER_BYTES: usize = 8 << 20;
/// Bytes of an error response. Only the status of a longer one is reported.
const ERROR_BYTES: usize = 64 << 10;
/// Pages of one listing. S3 returns up to 1,000 objects in each.
const MAX_LISTING_PAGES: usize = 1_000;
/// Backups in one listing.
const MAX_LISTED_BACKUPS: usize = 250_000;
/// Age at which an upload that was not finished has no writer any more.
const LEFT_AFTER: Duration = Duration::from_hours(24);

/// Tells whether an address that a host stands for may be connected to.
pub type MayReach = Arc<dyn Fn(&str, SocketAddr) -> bool + Send + Sync>;

/// The server of a bucket.
#[derive(Clone, Debug, Default)]
pub struct Store {
    /// `https://host[:port]`, or `http://` for a store without TLS; AWS's own if absent.
    pub endpoint: Option<String>,
    /// The region.
    pub region: Option<String>,
    /// Authorities that its certificate may be of, in PEM; those of the system if absent.
    pub authorities: Option<String>,
}

/// A part of a bucket: all objects whose names begin with a prefix.
pub struct Bucket {
    /// Scheme and authority.
    endpoint: String,
    /// Value of the header `Host`.
    host: String,
    region: String,
    name: String,
    /// Empty, or with a slash at its end.
    prefix: String,
    authorities: Option<String>,
    credentials: Option<Credentials>,
    may_reach: MayReach,
}

impl fmt::Debug for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Bucket({SCHEME}{}/{} at {})", self.name, self.prefix, self.endpoint)
    }
}

/// Checksums of the body of a request.
struct Sums {
    md5: String,
    sha256: String,
}

impl Sums {
    /// Computes them off the runtime's threads: a part takes some time.
    async fn of(body: &Bytes) -> Result<Self, PlaceError> {
        let body = body.clone();
        blocking(move || Ok(Self::compute(&body))).await
    }

    /// A function of its own, so that this crate compiles and optimizes the hashes.
    fn compute(body: &[u8]) -> Self {
        Self { md5: BASE64_STANDARD.encode(Md5::digest(body)), sha256: hex::encode(Sha256::digest(body)) }
    }
}

/// One request.
struct Call<'a> {
    method: Method,
    /// Name of the object; `None` for the bucket itself.
    object: Option<&'a str>,
    query: &'a [(&'a str, &'a str)],
    body: Bytes,
}

impl Bucket {
    /// The bucket of an address `s3://bucket/prefix`.
    ///
    /// # Errors
    /// [`PlaceError::Address`].
    pub fn new(
        address: &str,
        store: &Store,
        credentials: Option<Credentials>,
        may_reach: MayReach,
    ) -> Result<Self, PlaceError> {
        let wrong = || PlaceError::Address(address.to_owned());
        let (name, prefix) =
            address.strip_prefix(SCHEME).map(|rest| rest.split_once('/').unwrap_or((rest, ""))).ok_or_else(wrong)?;
        let is_name = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
        if name.is_empty() || !name.bytes().all(is_name) {
            return Err(wrong());
        }
        let region = store.region.clone().unwrap_or_else(|| DEFAULT_REGION.to_owned());
        let own = || format!("https://s3.{region}.amazonaws.com");
        let endpoint = store.endpoint.clone().unwrap_or_else(own);
        let uri: Uri = endpoint.parse().map_err(|_| PlaceError::Address(endpoint.clone()))?;
        let is_plain = matches!(uri.scheme_str(), Some("https" | "http")) && matches!(uri.path(), "" | "/");
        let host = uri.authority().filter(|_| is_plain).map(ToString::to_string);
        let prefix = prefix.trim_matches('/');
        Ok(Self {
            host: host.ok_or_else(|| PlaceError::Address(endpoint.clone()))?,
            endpoint: endpoint.trim_end_matches('/').to_owned(),
            region,
            name: name.to_owned(),
            prefix: if prefix.is_empty() { String::new() } else { format!("{prefix}/") },
            authorities: store.authorities.clone(),
            credentials,
            may_reach,
        })
    }

    fn object(&self, name: &BackupName) -> String {
        format!("{}{name}", self.prefix)
    }

    pub(crate) async fn put(
        &self,
        name: &BackupName,
        mut pieces: Pieces,
        barrier: Option<Arc<Barrier>>,
    ) -> Result<BackupSum, PlaceError> {
        self.abort_left(name).await;
        let (object, mut written, mut waiting) = (self.object(name), Written::default(), BytesMut::new());
        let mut upload = None::<Upload<'_>>;
        let sent = async {
            while let Some(piece) = pieces.next().await {
                let piece = piece.map_err(PlaceError::Pieces)?;
                written.add(&piece);
                waiting.extend_from_slice(&piece);
                while waiting.len() > PART_BYTES {
                    if upload.is_none() {
                        upload = Some(Upload::begin(self, &object).await?);
                    }
                    let part = waiting.split_to(PART_BYTES).freeze();
                    if let Some(upload) = &mut upload {
                        upload.add(part).await?;
                    }
                }
            }
            let rest = std::mem::take(&mut waiting).freeze();
            match &mut upload {
                Some(upload) => {
                    upload.add(rest).await?;
                    upload.finish().await
                }
                None => self.whole(Method::PUT, &object, &[], rest).await.map(drop),
            }
        };
        let sent = sent.await;
        if let (Err(_), Some(upload)) = (&sent, &upload) {
            upload.abort().await;
        }
        sent?;
        let read_back = match self.open(name).await {
            Ok(file) => written.compare(file, barrier).await,
            Err(error) => Err(error),
        };
        if read_back.is_err() {
            // The first error is the one to tell.
            let _in_vain = self.delete(name).await;
        }
        read_back
    }

    /// Lists the objects directly under the prefix, whatever their names are.
    pub(crate) async fn list(&self) -> Result<Vec<Entry>, PlaceError> {
        let (mut found, mut next) = (Vec::new(), None::<String>);
        for _ in 0..MAX_LISTING_PAGES {
            let mut query = vec![("delimiter", "/"), ("list-type", "2"), ("prefix", &*self.prefix)];
            query.extend(next.as_deref().map(|next| ("continuation-token", next)));
            let call = Call { method: Method::GET, object: None, query: &query, body: Bytes::new() };
            let page = parse(self.read(call).await?).await?;
            for object in page.iter().filter(|element| element.name == "Contents") {
                let entry = self.entry(object).ok_or(PlaceError::Answer)?;
                if !entry.name.is_empty() && !entry.name.contains('/') {
                    found.push(entry);
                }
            }
            if found.len() > MAX_LISTED_BACKUPS {
                return Err(PlaceError::ListingTooLong { limit: MAX_LISTED_BACKUPS, unit: "backups" });
            }
            let is_over = page.iter().all(|element| element.name != "IsTruncated" || element.text != "true");
            next = page.into_iter().find(|element| element.name == "NextContinuationToken").map(|element| element.text);
            if is_over || next.is_none() {
                return Ok(found);
            }
        }
        Err(PlaceError::ListingTooLong { limit: MAX_LISTING_PAGES, unit: "pages" })
    }

    fn entry(&self, object: &Element) -> Option<Entry> {
        let name = object.member("Key")?.strip_prefix(&self.prefix)?.to_owned();
        let at: Moment = object.member("LastModified")?.parse().ok()?;
        let at = types::Timestamp::from_millis(u64::try_from(at.as_millisecond()).ok()?);
        Some(Entry { name, bytes: object.member("Size")?.parse().ok()?, at })
    }

    pub(crate) async fn open(&self, name: &BackupName) -> Result<Box<dyn Read + Send>, PlaceError> {
        self.open_entry(&name.to_string()).await
    }

    pub(crate) async fn open_entry(&self, name: &str) -> Result<Box<dyn Read + Send>, PlaceError> {
        let object = format!("{}{name}", self.prefix);
        let mut answer =
            self.ask(Call { method: Method::GET, object: Some(&object), query: &[], body: Bytes::new() }).await?;
        let (taken, pieces) = mpsc::channel(4);
        tasks::spawn(async move {
            loop {
                let next = match timeout(READ_TIMEOUT, answer.next()).await {
                    Ok(Ok(Some(piece))) => Ok(piece),
                    Ok(Ok(None)) => return,
                    Ok(Err(error)) => Err(io::Error::other(error)),
                    Err(_) => Err(io::ErrorKind::TimedOut.into()),
                };
                let is_last = next.is_err();
                if taken.send(next).await.is_err() || is_last {
                    return;
                }
            }
        });
        Ok(Box::new(Download { pieces, piece: Bytes::new() }))
    }

    pub(crate) async fn delete(&self, name: &BackupName) -> Result<(), PlaceError> {
        self.whole(Method::DELETE, &self.object(name), &[], Bytes::new()).await.map(drop)
    }

    /// Ends uploads of this cluster whose writers were killed. Without that they would cost money, and nobody would see
    /// them.
    async fn abort_left(&self, name: &BackupName) {
        let prefix = format!("{}conclave-{}-", self.prefix, name.cluster);
        let query = [("prefix", &*prefix), ("uploads", "")];
        let call = Call { method: Method::GET, object: None, query: &query, body: Bytes::new() };
        // Some stores do not list uploads.
        let Ok(listed) = self.read(call).await else { return };
        for upload in parse(listed).await.unwrap_or_default().iter().filter(|element| element.name == "Upload") {
            let begun = upload.member("Initiated").and_then(|begun| begun.parse::<Moment>().ok());
            let age = begun.map(|begun| Moment::now().duration_since(begun).unsigned_abs());
            if let (Some(object), Some(id)) = (upload.member("Key"), upload.member("UploadId"))
                && age.is_some_and(|age| age > LEFT_AFTER)
            {
                Upload { bucket: self, object, id: id.to_owned(), parts: Vec::new() }.abort().await;
            }
        }
    }

    /// Sends a request about an object, and reads the whole answer.
    async fn whole(
        &self,
        method: Method,
        object: &str,
        query: &[(&str, &str)],
        body: Bytes,
    ) -> Result<String, PlaceError> {
        self.read(Call { method, object: Some(object), query, body }).await
    }

    async fn read(&self, call: Call<'_>) -> Result<String, PlaceError> {
        let answer = self.ask(call).await?.whole(ANSWER_BYTES);
        // A store begins to answer, and then takes minutes to put the parts of a large object together.
        let answer = timeout(REQUEST_TIMEOUT, answer).await.map_err(|_| PlaceError::Silent)??;
        String::from_utf8(answer).map_err(|_| PlaceError::Answer)
    }

    /// Sends a request until the store has done it or refused it.
    async fn ask(&self, call: Call<'_>) -> Result<Answered, PlaceError> {
        let (sums, mut attempt) = (Sums::of(&call.body).await?, 1);
        loop {
            let failed = match timeout(REQUEST_TIMEOUT, Box::pin(self.send(&call, &sums))).await {
                Ok(Ok(answer)) if answer.status().is_success() => return Ok(answer),
                Ok(Ok(answer)) => {
                    let status = answer.status();
                    let may_pass = status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
                    let refused = refusal(status, &answer.whole(ERROR_BYTES).await.unwrap_or_default());
                    if !may_pass {
                        return Err(refused);
                    }
                    refused
                }
                Ok(Err(error)) => error,
                Err(_) => PlaceError::Silent,
            };
            if attempt == ATTEMPTS {
                return Err(failed);
            }
            sleep(RETRY_PAUSE * (1 << (attempt - 1))).await;
            attempt += 1;
        }
    }

    async fn send(&self, call: &Call<'_>, sums: &Sums) -> Result<Answered, PlaceError> {
        let path = match call.object {
            Some(object) => format!("/{}/{object}", self.name),
            None => format!("/{}", self.name),
        };
        let signed = Signed::new(call.method.as_str(), &path, call.query, &self.host, &sums.sha256, &self.region);
        let query = if signed.query.is_empty() { String::new() } else { format!("?{}", signed.query) };
        let uri = format!("{}{}{query}", self.endpoint, encoded(&path, true));
        let request = Request::builder().method(call.method.clone()).uri(uri).body(call.body.clone());
        let mut request = request.map_err(|_| PlaceError::Address(self.endpoint.clone()))?;
        let mut insert = |name: HeaderName, value: &str| {
            let mut value = HeaderValue::from_str(value).map_err(|_| PlaceError::Answer)?;
            // Signatures and tokens are among them.
            value.set_sensitive(true);
            request.headers_mut().insert(name, value);
            Ok::<_, PlaceError>(())
        };
        insert(HOST, &self.host)?;
        if !call.body.is_empty() {
            // Buckets whose objects are locked against deletion want it.
            insert(HeaderName::from_static("content-md5"), &sums.md5)?;
        }
        if let Some(credentials) = &self.credentials {
            for (name, value) in signed.headers(credentials, Moment::now()) {
                insert(HeaderName::from_static(name), &value)?;
            }
        }
        let trust = match &self.authorities {
            Some(authorities) => Trust::Authorities(authorities),
            None => Trust::System { thumbprints: &[] },
        };
        Ok(net::ask(request, trust, &*self.may_reach).await?)
    }
}

/// Parses a response off the runtime's threads: the store decides how large it is.
async fn parse(document: String) -> Result<Vec<Element>, PlaceError> {
    blocking(move || elements(&document).ok_or(PlaceError::Answer)).await
}

/// An upload in parts.
struct Upload<'a> {
    bucket: &'a Bucket,
    object: &'a str,
    id: String,
    /// The store's names of the parts.
    parts: Vec<String>,
}

impl<'a> Upload<'a> {
    async fn begin(bucket: &'a Bucket, object: &'a str) -> Result<Self, PlaceError> {
        let begun = bucket.whole(Method::POST, object, &[("uploads", "")], Bytes::new()).await?;
        let id = parse(begun).await?.into_iter().find(|element| element.name == "UploadId");
        Ok(Self { bucket, object, id: id.ok_or(PlaceError::Answer)?.text, parts: Vec::new() })
    }

    async fn add(&mut self, part: Bytes) -> Result<(), PlaceError> {
        let number = (self.parts.len() + 1).to_string();
        let query = [("partNumber", &*number), ("uploadId", &*self.id)];
        let call = Call { method: Method::PUT, object: Some(self.object), query: &query, body: part };
        let answer = self.bucket.ask(call).await?;
        self.parts.push(answer.header("etag").ok_or(PlaceError::Answer)?.to_owned());
        Ok(())
    }

    /// Has the object appear. Its content is compared afterwards in any case.
    async fn finish(&self) -> Result<(), PlaceError> {
        let part = |(number, tag): (usize, &String)| {
            format!("<Part><PartNumber>{}</PartNumber><ETag>{tag}</ETag></Part>", number + 1)
        };
        let parts: String = self.parts.iter().enumerate().map(part).collect();
        let message = format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>");
        let query = [("uploadId", &*self.id)];
        let answer = self.bucket.whole(Method::POST, self.object, &query, message.into()).await?;
        // A store may begin its answer before it knows the outcome.
        blocking(move || {
            let has_failed = elements(&answer).is_some_and(|all| all.iter().any(|element| element.name == "Error"));
            if has_failed { Err(refusal(StatusCode::OK, answer.as_bytes())) } else { Ok(()) }
        })
        .await
    }

    async fn abort(&self) {
        let aborted = self.bucket.whole(Method::DELETE, self.object, &[("uploadId", &*self.id)], Bytes::new()).await;
        if let Err(error) = aborted {
            let error = error.with_causes();
            tracing::warn!(
                object = self.object,
                error,
                "parts of a backup stay in the bucket, which has no use for them"
            );
        }
    }
}

/// An object on its way here, for a reader that blocks.
struct Download {
    pieces: mpsc::Receiver<io::Result<Bytes>>,
    piece: Bytes,
}

impl Read for Download {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.piece.is_empty() {
            match self.pieces.blocking_recv() {
                Some(piece) => self.piece = piece?,
                None => return Ok(0),
            }
        }
        let bytes = self.piece.len().min(into.len());
        self.piece.copy_to_slice(&mut into[..bytes]);
        Ok(bytes)
    }
}
