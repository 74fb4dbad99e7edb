//! The only source of randomness: xoshiro256**, seeded by SplitMix64 (Blackman and Vigna, public domain).

use super::splitmix::SplitMix64;

/// A stream of numbers that a seed decides.
#[derive(Clone, Debug)]
pub struct Random([u64; 4]);

impl Random {
    /// Creates the stream for this seed and purpose. Streams are independent, so omitting a fault does not change the
    /// workload.
    pub fn new(seed: u64, purpose: u64) -> Random {
        let mut state = SplitMix64(seed ^ purpose.wrapping_mul(0xd134_2543_de82_ef95));
        Random(std::array::from_fn(|_| state.bits()))
    }

    /// The next 64 bits.
    pub fn bits(&mut self) -> u64 {
        let [a, b, c, d] = &mut self.0;
        let result = b.wrapping_mul(5).rotate_left(7).wrapping_mul(9);
        let shifted = *b << 17;
        *c ^= *a;
        *d ^= *b;
        *b ^= *c;
        *a ^= *d;
        *c ^= shifted;
        *d = d.rotate_left(45);
        result
    }

    /// Below `bound`; 0 if that is 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        match bound {
            0 => 0,
            bound => ((u128::from(self.bits()) * u128::from(bound)) >> 64) as u64,
        }
    }

    /// From `low` to `high`, both included.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high - low + 1)
    }

    /// Returns true with probability `permille` / 1000.
    pub fn chance(&mut self, permille: u64) -> bool {
        self.below(1_000) < permille
    }

    /// Returns a random element of a non-empty slice.
    pub fn pick<'a, T>(&mut self, from: &'a [T]) -> &'a T {
        &from[self.index(from.len())]
    }

    /// A position below `length`.
    pub fn index(&mut self, length: usize) -> usize {
        self.below(length as u64) as usize
    }
}
