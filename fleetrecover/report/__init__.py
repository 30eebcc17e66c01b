"""Output: text for the terminal, HTML and Markdown reports, JSON events and Prometheus metrics."""
