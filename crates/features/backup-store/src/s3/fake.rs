//! An in-memory S3 store for tests, with versioning, Object Lock and fault injection.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use percent_encoding::percent_decode_str;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::S3ClientOptions;

/// Entries per page of a version listing.
const PAGE_ENTRIES: usize = 2;

#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) method: String,
    /// The request target, as it was sent.
    pub(super) target: String,
    /// Empty for the bucket itself.
    pub(super) key: String,
    query: BTreeMap<String, String>,
    pub(super) headers: BTreeMap<String, String>,
    body: Vec<u8>,
}

impl Request {
    /// Returns the name of the S3 operation.
    pub(super) fn operation(&self) -> &'static str {
        let has = |name: &str| self.query.contains_key(name);
        match &*self.method {
            "GET" if has("uploads") => "ListMultipartUploads",
            "GET" if has("versions") => "ListObjectVersions",
            "GET" if self.key.is_empty() => "ListObjects",
            "GET" => "GetObject",
            "POST" if has("uploads") => "CreateMultipartUpload",
            "POST" => "CompleteMultipartUpload",
            "PUT" if has("uploadId") => "UploadPart",
            "PUT" => "PutObject",
            "DELETE" if has("uploadId") => "AbortMultipartUpload",
            _ => "DeleteObject",
        }
    }
}

pub(super) struct Response {
    status: u16,
    headers: Vec<(&'static str, String)>,
    body: Vec<u8>,
    /// Number of body bytes sent before the connection is closed.
    cut_after: usize,
}

impl Response {
    pub(super) fn new(status: u16, body: impl Into<Vec<u8>>) -> Self {
        Self { status, headers: Vec::new(), body: body.into(), cut_after: usize::MAX }
    }

    pub(super) fn error(status: u16, code: &str) -> Self {
        Self::new(status, format!("<?xml version=\"1.0\"?>\n  <Error><Code>{code}</Code></Error>"))
    }

    pub(super) fn with(mut self, name: &'static str, value: &str) -> Self {
        self.headers.push((name, value.to_owned()));
        self
    }

    pub(super) fn cut_after(self, bytes: usize) -> Self {
        Self { cut_after: bytes, ..self }
    }

    fn of_version(self, id: &str) -> Self {
        if id == "null" { self } else { self.with("x-amz-version-id", id) }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Version {
    pub(super) key: String,
    id: String,
    /// `None` for a delete marker.
    pub(super) data: Option<Vec<u8>>,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) is_versioned: bool,
    pub(super) is_locked: bool,
    /// The keys under a legal hold.
    pub(super) held: Vec<String>,
    /// Newest first.
    pub(super) versions: Vec<Version>,
    /// The parts of the multipart upload in progress.
    pub(super) upload: Option<BTreeMap<u32, Vec<u8>>>,
    pub(super) requests: Vec<Request>,
}

impl State {
    /// Writes an object or a delete marker, and returns its version ID.
    pub(super) fn write(&mut self, key: &str, data: Option<Vec<u8>>) -> String {
        let id =
            if self.is_versioned { format!("v{}-{}", self.requests.len(), self.versions.len()) } else { "null".into() };
        self.versions.retain(|version| version.key != key || version.id != id);
        if self.is_versioned || data.is_some() {
            self.versions.insert(0, Version { key: key.to_owned(), id: id.clone(), data });
        }
        id
    }

    /// Responds as a healthy store does.
    pub(super) fn serve(&mut self, request: &Request) -> Response {
        let Request { key, query, body, .. } = request;
        if matches!(&*request.method, "POST" | "PUT") && !request.headers.contains_key("content-length") {
            return Response::new(411, "<html>Length Required</html>");
        }
        match (request.operation(), &mut self.upload) {
            ("ListMultipartUploads", _) => Response::new(200, "<ListMultipartUploadsResult/>"),
            ("ListObjects", _) => self.list_objects(&query["prefix"]),
            ("ListObjectVersions", _) => self.list_versions(request),
            ("GetObject", _) => self.read(request),
            ("DeleteObject", _) => self.delete(request),
            ("PutObject", _) => Response::new(200, "").of_version(&self.write(key, Some(body.clone()))),
            ("CreateMultipartUpload", upload) => {
                *upload = Some(BTreeMap::new());
                Response::new(200, "<Result><UploadId>1</UploadId></Result>")
            }
            (_, None) => Response::error(404, "NoSuchUpload"),
            ("UploadPart", Some(parts)) => {
                parts.insert(query["partNumber"].parse().unwrap(), body.clone());
                Response::new(200, "").with("etag", "\"part\"")
            }
            ("CompleteMultipartUpload", upload) => {
                let data = upload.take().unwrap().into_values().flatten().collect();
                Response::new(200, "<Result/>").of_version(&self.write(key, Some(data)))
            }
            (_, upload) => {
                *upload = None;
                Response::new(204, "")
            }
        }
    }

    fn find(&self, key: &str, id: Option<&String>) -> Option<&Version> {
        self.versions.iter().find(|version| version.key == key && id.is_none_or(|id| *id == version.id))
    }

    fn read(&self, request: &Request) -> Response {
        let Some(Version { id, data: Some(data), .. }) = self.find(&request.key, request.query.get("versionId")) else {
            return Response::error(404, "NoSuchKey");
        };
        let etag = format!("\"{}\"", data.iter().map(|byte| u64::from(*byte)).sum::<u64>());
        if request.headers.get("if-match").is_some_and(|expected| *expected != etag) {
            return Response::error(412, "PreconditionFailed");
        }
        let response = match request.headers.get("range") {
            Some(range) => {
                let start: usize = range.trim_start_matches("bytes=").trim_end_matches('-').parse().unwrap();
                let range = format!("bytes {start}-{}/{}", data.len() - 1, data.len());
                Response::new(206, &data[start..]).with("content-range", &range)
            }
            None => Response::new(200, &data[..]),
        };
        response.with("etag", &etag).of_version(id)
    }

    fn delete(&mut self, request: &Request) -> Response {
        let Some(id) = request.query.get("versionId") else {
            let response = Response::new(204, "").of_version(&self.write(&request.key, None));
            return if self.is_versioned { response.with("x-amz-delete-marker", "true") } else { response };
        };
        let is_locked = self.is_locked || self.held.contains(&request.key);
        if is_locked && self.find(&request.key, Some(id)).is_some_and(|version| version.data.is_some()) {
            return Response::error(403, "AccessDenied");
        }
        self.versions.retain(|version| version.key != request.key || version.id != *id);
        Response::new(204, "")
    }

    fn list_objects(&self, prefix: &str) -> Response {
        let current = self.versions.iter().filter(|version| {
            version.key.starts_with(prefix) && version.data.is_some() && self.find(&version.key, None) == Some(*version)
        });
        let entries: String = current.map(|version| entry("Contents", version)).collect();
        Response::new(200, format!("<ListBucketResult>{entries}</ListBucketResult>"))
    }

    fn list_versions(&self, request: &Request) -> Response {
        let query = &request.query;
        let mut all: Vec<_> =
            self.versions.iter().filter(|version| version.key.starts_with(&query["prefix"])).collect();
        all.sort_by_key(|version| version.key.clone());
        let marker = query.get("key-marker").zip(query.get("version-id-marker"));
        let start = all.iter().position(|version| Some((&version.key, &version.id)) == marker).map_or(0, |at| at + 1);
        let mut page = String::new();
        for version in all.iter().skip(start).take(PAGE_ENTRIES) {
            page += &entry(if version.data.is_some() { "Version" } else { "DeleteMarker" }, version);
        }
        if all.len() > start + PAGE_ENTRIES {
            let Version { key, id, .. } = all[start + PAGE_ENTRIES - 1];
            page += &format!("<IsTruncated>true</IsTruncated><NextKeyMarker>{key}</NextKeyMarker>");
            page += &format!("<NextVersionIdMarker>{id}</NextVersionIdMarker>");
        }
        Response::new(200, format!("<ListVersionsResult>{page}</ListVersionsResult>"))
    }
}

fn entry(element: &str, Version { key, id, data }: &Version) -> String {
    let size = data.as_ref().map(|data| format!("<Size>{}</Size>", data.len())).unwrap_or_default();
    let time = "<LastModified>2023-11-14T00:00:00.000Z</LastModified>";
    format!("<{element}><Key>{key}</Key><VersionId>{id}</VersionId>{time}{size}</{element}>")
}

/// A running fake store with one bucket, named `backup`. It also acts as its own HTTP proxy.
pub(super) struct Fake {
    pub(super) url: String,
    state: Arc<Mutex<State>>,
}

impl Fake {
    /// Starts a store. `fault` may override any response.
    pub(super) async fn start(
        mut fault: impl FnMut(&Request, &mut State) -> Option<Response> + Send + 'static,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let fake = Self { url: format!("http://{}", listener.local_addr().unwrap()), state: Arc::default() };
        let state = fake.state.clone();
        tokio::spawn(async move {
            loop {
                let mut stream = BufReader::new(listener.accept().await.unwrap().0);
                let request = receive(&mut stream).await;
                let response = {
                    let mut state = state.lock();
                    state.requests.push(request.clone());
                    fault(&request, &mut state).unwrap_or_else(|| state.serve(&request))
                };
                let Response { status, headers, body, cut_after } = response;
                let headers: String = headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
                let head = format!("HTTP/1.1 {status} X\r\n{headers}content-length: {}\r\n\r\n", body.len());
                // The client may disconnect once it has received the headers.
                let _sent = stream.write_all(&[head.as_bytes(), &body[..cut_after.min(body.len())]].concat()).await;
            }
        });
        fake
    }

    pub(super) fn store(&self) -> S3ClientOptions {
        S3ClientOptions { endpoint: Some(self.url.clone()), ..S3ClientOptions::default() }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Returns the requests for one operation.
    pub(super) fn requests(&self, operation: &str) -> Vec<Request> {
        self.state().requests.iter().filter(|request| request.operation() == operation).cloned().collect()
    }
}

async fn receive(stream: &mut BufReader<TcpStream>) -> Request {
    let mut head = String::new();
    while stream.read_line(&mut head).await.unwrap() > "\r\n".len() {}
    let mut words = head.split(' ').map(str::to_owned);
    let method = words.next().unwrap();
    let target = words.next().unwrap();
    let headers = head.lines().filter_map(|line| line.split_once(": "));
    let headers: BTreeMap<_, _> = headers.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    let mut body = vec![0; headers.get("content-length").map_or(0, |length| length.parse().unwrap())];
    stream.read_exact(&mut body).await.unwrap();
    let uri: http::Uri = target.parse().unwrap();
    let decode = |text: &str| percent_decode_str(text).decode_utf8().unwrap().into_owned();
    let query = uri.query().unwrap_or_default().split('&').filter_map(|pair| pair.split_once('='));
    let query = query.map(|(name, value)| (decode(name), decode(value))).collect();
    let path = if headers["host"].starts_with("backup.") { uri.path() } else { &uri.path()["/backup".len()..] };
    Request { method, key: decode(path.trim_start_matches('/')), target, query, headers, body }
}
