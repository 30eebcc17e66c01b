"""Read metrics with Prometheus' own parser, and add the demands of node_exporter's textfile collector."""

from prometheus_client.parser import text_string_to_metric_families


def read(text):
    """Return each sample's value by its name and labels. Raises if the collector would refuse the text."""
    assert text.endswith("\n"), "the last line has no line feed"
    samples, names = {}, set()
    for family in text_string_to_metric_families(text):
        assert family.type == "gauge" and family.documentation, f"{family.name} is not below its HELP and TYPE"
        assert family.name not in names, f"{family.name} appears twice"
        names.add(family.name)
        for sample in family.samples:
            key = (sample.name, tuple(sample.labels.items()))
            assert key not in samples and sample.timestamp is None, sample
            samples[key] = sample.value
    return samples
