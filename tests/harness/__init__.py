"""Long checks of correctness on real components. Each runs as a program, and the test suite runs samples of them."""
