# Checks the dependencies against the current RustSec advisories, and their licenses and sources.
name: Audit

on:
  push:
    paths: ["**/Cargo.toml", Cargo.lock, .cargo/audit.toml, .cargo/deny.toml]
  schedule:
    - cron: "17 5 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  audit:
    runs-on: ubuntu-24.04
    env:
      RUSTUP_TOOLCHAIN: stable
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
      - run: cargo install --locked cargo-audit cargo-deny
      - run: cargo audit
      - run: cargo deny check bans licenses sources
