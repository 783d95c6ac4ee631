//! Reads with the `client` crate for the fault scenarios. `tests/it/clients/libraries/scenarios/reader.rs` runs it.
#![expect(clippy::print_stdout, reason = "the test reads the output")]

use client::{Cached, Client};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, count, followed] = &arguments[..] else { return Err("usage: reader CLIENTS SECRET".into()) };
    let mut clients = Vec::new();
    for number in 0..count.parse()? {
        let client = Client::from_env()?;
        tokio::spawn(report_changes(number, client.cached(followed.as_str()).await?));
        clients.push(client);
    }
    // This blocks only the main thread, which runs no other task.
    for line in std::io::stdin().lines() {
        let line = line?;
        let [id, number, name] = line.split(' ').collect::<Vec<_>>()[..] else { return Err("invalid line".into()) };
        tokio::spawn(read(clients[number.parse::<usize>()?].clone(), id.to_owned(), name.to_owned()));
    }
    Ok(())
}

async fn report_changes(number: usize, cached: Cached) {
    loop {
        if let Ok(secret) = cached.current() {
            println!("changed {number} {}", secret.value.expose_str().unwrap_or_default());
        }
        cached.changed().await;
    }
}

async fn read(client: Client, id: String, name: String) {
    match client.get_secret_value(name).await {
        Ok(_) => println!("succeeded {id}"),
        Err(error) => println!("failed {id} {:?}", error.to_string()),
    }
}
