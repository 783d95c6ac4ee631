//! IP addresses that a node never connects to on behalf of a user (SSRF protection).
//!
//! Administrators and tenants configure the addresses of identity providers, functions and services, but the
//! connections originate from a node. Every address that a host name resolves to is checked before connecting.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The cloud instance metadata endpoints that are not link-local, for AWS, Google Cloud, Azure, Alibaba Cloud and
/// Oracle Cloud. These endpoints serve the machine's credentials.
const METADATA_ENDPOINTS: [IpAddr; 5] = [
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254)),
    IpAddr::V6(Ipv6Addr::new(0xfd20, 0xce, 0, 0, 0, 0, 0, 0x254)),
    IpAddr::V4(Ipv4Addr::new(168, 63, 129, 16)),
    IpAddr::V4(Ipv4Addr::new(100, 100, 100, 200)),
    IpAddr::V4(Ipv4Addr::new(192, 0, 0, 192)),
];
/// The well-known NAT64 prefix for IPv4-embedded addresses (RFC 6052, section 2.1).
const NAT64: [u16; 6] = [0x64, 0xff9b, 0, 0, 0, 0];

/// Returns the effective destination, unwrapping NAT64 and IPv4-mapped addresses.
pub fn canonical_destination(address: IpAddr) -> IpAddr {
    if let IpAddr::V6(v6) = address
        && let [prefix @ .., high, low] = v6.segments()
        && prefix == NAT64
    {
        return Ipv4Addr::from_bits((u32::from(high) << 16) | u32::from(low)).into();
    }
    address.to_canonical()
}

/// Returns true if a node must never connect to the address: it is link-local, broadcast, multicast, unspecified, in
/// `0.0.0.0/8`, or a cloud metadata endpoint.
pub fn is_forbidden_destination(address: IpAddr) -> bool {
    let address = canonical_destination(address);
    let is_special = match address {
        IpAddr::V4(v4) => v4.is_link_local() || v4.is_broadcast() || v4.octets()[0] == 0,
        IpAddr::V6(v6) => v6.is_unicast_link_local(),
    };
    is_special || address.is_unspecified() || address.is_multicast() || METADATA_ENDPOINTS.contains(&address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn link_local_metadata_and_multicast_are_forbidden() {
        for nobody in [
            "169.254.169.254",
            "::ffff:169.254.169.254",
            "64:ff9b::169.254.169.254",
            "fe80::1",
            "fd00:ec2::254",
            "168.63.129.16",
            "0.0.0.0",
            "0.1.2.3",
            "::",
            "224.0.0.1",
            "ff02::1",
            "255.255.255.255",
        ] {
            assert!(is_forbidden_destination(nobody.parse().unwrap()), "{nobody}");
        }
        for somebody in ["127.0.0.1", "::1", "10.0.0.1", "192.168.1.1", "2001:db8::1", "fd00::1", "64:ff9b::10.0.0.1"] {
            assert!(!is_forbidden_destination(somebody.parse().unwrap()), "{somebody}");
        }
    }
}
