"""Randomized checks of the statements that change tables. `.ci/changes` runs them."""
