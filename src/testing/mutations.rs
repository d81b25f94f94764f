//! A mutation fuzzer without coverage feedback, which runs the fuzz targets as unit tests.

use std::panic::catch_unwind;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// Runs a fuzz target on valid inputs, and on `per_round` mutations of them in each round.
/// `SWATH_FUZZ_ROUNDS` sets the number of rounds and replaces the fixed seed.
pub fn check_mutations(target: fn(&[u8]), inputs: &[impl AsRef<[u8]>], per_round: usize) {
    const FAILURES_MAX: usize = 20;
    let inputs: Vec<&[u8]> = inputs.iter().map(|input| input.as_ref()).collect();
    let (rounds, seed): (usize, u64) = match std::env::var("SWATH_FUZZ_ROUNDS") {
        Ok(rounds) => (rounds.parse().expect("a number of rounds"), rand::random()),
        Err(_) => (200, 1),
    };
    let mut random = StdRng::seed_from_u64(seed);
    let mutations = (0..rounds * per_round).map(|_| mutate(&mut random, &inputs));
    let failures: Vec<String> = (inputs.iter().map(|input| input.to_vec()).chain(mutations))
        .filter(|input| catch_unwind(|| target(input)).is_err())
        .map(|input| input.escape_ascii().to_string())
        .take(FAILURES_MAX)
        .collect();
    assert!(failures.is_empty(), "seed {seed}; these inputs fail:\n{}", failures.join("\n"));
}

/// One of the inputs with up to four changes.
fn mutate(random: &mut StdRng, inputs: &[&[u8]]) -> Vec<u8> {
    let mut bytes = inputs[random.random_range(0..inputs.len())].to_vec();
    for _ in 0..random.random_range(1..=4) {
        let at = random.random_range(0..=bytes.len());
        let end = bytes.len().min(at + random.random_range(1..=8_usize));
        match (random.random_range(0..7), bytes.get(at).copied()) {
            (0, Some(_)) => bytes[at] = random.random(),
            (1, Some(byte)) => bytes[at] = byte ^ (1_u8 << random.random_range(0..8_u32)),
            (2, _) => {
                bytes[at..end].fill([0, 1, 0x7f, 0x80, 0xff, b'9'][random.random_range(0..6_usize)])
            }
            (3, _) => _ = bytes.drain(at..end),
            (4, _) => bytes.insert(at, random.random()),
            _ => {
                let other = inputs[random.random_range(0..inputs.len())];
                let part = &other[random.random_range(0..=other.len())..];
                let part = &part[..part.len().min(random.random_range(1..=16_usize))];
                let end = if random.random() { at } else { bytes.len().min(at + part.len()) };
                _ = bytes.splice(at..end, part.iter().copied());
            }
        }
    }
    bytes
}
