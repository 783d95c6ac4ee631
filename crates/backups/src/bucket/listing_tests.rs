//! Listings of a store that paginates.

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

use super::*;

/// Starts a store whose listing has this many empty pages.
async fn bucket_with_pages(pages: usize) -> Bucket {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let store = Store { endpoint: Some(format!("http://{}", listener.local_addr().unwrap())), ..Store::default() };
    tokio::spawn(async move {
        for page in 1..=pages {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            let mut head = String::new();
            while stream.read_line(&mut head).await.unwrap() > "\r\n".len() {}
            let next = format!("<NextContinuationToken>{page}</NextContinuationToken>");
            let body =
                format!("<ListBucketResult><IsTruncated>{}</IsTruncated>{next}</ListBucketResult>", page < pages);
            let response = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len());
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    });
    Bucket::new("s3://bucket", &store, None, Arc::new(|_, _| true)).unwrap()
}

#[tokio::test]
async fn endless_listing_is_an_error() {
    assert!(bucket_with_pages(3).await.list().await.unwrap().is_empty());
    let error = bucket_with_pages(usize::MAX).await.list().await.err().unwrap();
    assert!(matches!(error, PlaceError::ListingTooLong { limit: MAX_LISTING_PAGES, .. }), "{error}");
}
