//! Random ids and secrets, and the hash under which a secret is stored.

use aws_lc_rs::{digest, hmac};
use muster_model::{DocumentHash, MemberName, Uid, mutant};

/// A random 128-bit number, for uids and tokens.
pub fn random_id() -> u128 {
    let mut bytes = [0; 16];
    aws_lc_rs::rand::fill(&mut bytes).expect("the system gives random numbers");
    u128::from_be_bytes(bytes)
}

/// A random UUID, version 4 by RFC 9562.
pub fn random_uid() -> Uid {
    uid_of(random_id())
}

/// Returns a UUID that only the same token, member and public key give again. It is as random as the token.
pub fn join_uid(token: &str, member: &MemberName, public_key: &[u8]) -> Uid {
    let name = if mutant!(join_repeated_as_another_member) { "" } else { member.as_str() };
    // A name contains no slash, so it cannot pass for a part of the key.
    let message = [name.as_bytes(), b"/", public_key].concat();
    let token_key = hmac::Key::new(hmac::HMAC_SHA256, token.as_bytes());
    uid_of(first_bits(hmac::sign(&token_key, &message).as_ref()))
}

fn uid_of(bits: u128) -> Uid {
    Uid(bits & !(0xf << 76 | 0x3 << 62) | 0x4 << 76 | 0x2 << 62)
}

/// 256 random bits as text.
pub fn secret() -> String {
    format!("{:032x}{:032x}", random_id(), random_id())
}

/// The hash that a join token is stored under.
pub fn token_hash(token: &str) -> DocumentHash {
    let digest = digest::digest(&digest::SHA256, token.as_bytes());
    DocumentHash(first_bits(digest.as_ref()))
}

fn first_bits(sha256: &[u8]) -> u128 {
    let first: [u8; 16] = sha256[..16].try_into().expect("SHA-256 has 32 bytes");
    u128::from_be_bytes(first)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_join_has_the_same_uid() {
        let uid = |token, member: &str, key: &[u8]| join_uid(token, &MemberName::new(member), key);
        let first = uid("token", "berlin", b"key");
        assert_eq!(uid("token", "berlin", b"key"), first);
        assert_ne!(uid("other", "berlin", b"key"), first);
        assert_ne!(uid("token", "paris", b"key"), first);
        assert_ne!(uid("token", "berlin", b"other"), first);
    }

    #[cfg(debug_assertions)]
    #[test]
    fn a_mutant_that_repeats_a_join_as_another_member_is_caught() {
        let test: fn() = only_the_same_join_has_the_same_uid;
        muster_model::mutants::assert_each_is_caught(&[("join_repeated_as_another_member", test)]);
    }
}
