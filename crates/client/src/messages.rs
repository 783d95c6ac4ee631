//! A macro for service clients that accept and return protobuf messages directly.

/// Declares service clients, and the [`Client`](crate::Client) method that returns each of them.
macro_rules! services {
    ($($(#[$service_doc:meta])* $service:ident as $function:ident {
        $($(#[$doc:meta])* $repeat:ident $rpc:ident($request:ident) -> $response:ident;)+
    })+) => {$(
        $(#[$service_doc])*
        ///
        /// Clones are cheap and share the connections of the [`Client`](crate::Client).
        #[derive(Clone)]
        pub struct $service {
            cluster: std::sync::Arc<crate::failover::Cluster>,
        }

        impl std::fmt::Debug for $service {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(stringify!($service))?;
                f.debug_list().entries(self.cluster.addresses()).finish()
            }
        }

        impl crate::Client {
            $(#[$service_doc])*
            pub fn $function(&self) -> $service {
                $service { cluster: self.cluster.clone() }
            }
        }

        impl $service {
            $(
                $(#[$doc])*
                ///
                /// # Errors
                /// Returns an [`Error`](crate::Error) if the request fails.
                pub async fn $rpc(&self, request: $request) -> Result<$response, crate::Error> {
                    self.cluster.call(crate::retry::RetryPolicy::$repeat, request).await
                }
            )+
        }
    )+};
}

pub(crate) use services;
