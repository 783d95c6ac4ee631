//! An address that can be moved to another node, like a DNS name after a restore.

use tokio::io::copy_bidirectional;
use tokio::net::TcpStream;
use tokio::sync::watch;

use super::proxy::listen;

pub(crate) struct VirtualAddress {
    pub(crate) address: String,
    target: watch::Sender<String>,
}

impl VirtualAddress {
    /// Forwards connections until the current runtime shuts down.
    pub(crate) fn of(target: String) -> Self {
        let listener = listen().unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (target, current) = watch::channel(target);
        tokio::spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                let node = TcpStream::connect(current.borrow().clone());
                tokio::spawn(async move { copy_bidirectional(&mut client, &mut node.await?).await });
            }
        });
        Self { address, target }
    }

    pub(crate) fn move_to(&self, target: String) {
        self.target.send_replace(target);
    }
}
