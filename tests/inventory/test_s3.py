"""`[snapshots.s3]`: how it is read, and how `init` fills it from RKE's configuration."""

from pathlib import Path

import pytest

from fleetrecover.errors import InputError
from fleetrecover.inventory.draft import render_inventory_toml
from fleetrecover.inventory.from_rke import draft_from_rke
from fleetrecover.inventory.loader import parse_fleet
from fleetrecover.model import S3Settings

SOURCE = Path("hosts.toml")


def load(table):
    return parse_fleet(f'cluster = "c"\n{table}\n[[hosts]]\nname = "a"\naddress = "10.0.0.1"\n', SOURCE)


def test_an_endpoint_without_a_scheme_means_https():
    assert load('[snapshots.s3]\nbucket = "b"\nendpoint = "minio:9000"').s3.url == "https://minio:9000"


@pytest.mark.parametrize(
    ("table", "reason"),
    [
        ("[snapshots.s3]", "bucket is missing"),
        ('[snapshots.s3]\nbucket = "s3://b"', "not a safe name"),
        ('[snapshots.s3]\nbucket = "b"\nsecret_key = "hunter2"', "is a credential"),
        ('[snapshots.s3]\nbucket = "b"\nendpoint = "https://me:hunter2@minio"', "not a valid URL"),
        ('[snapshots.s3]\nbucket = "b"\npath_style = "yes"', "not true or false"),
        ("[snapshots.gcs]", "not a known key"),
        ('snapshots = "/opt"', "not a table"),
    ],
)
def test_a_wrong_table_is_refused_without_showing_a_secret(table, reason):
    with pytest.raises(InputError, match=reason) as caught:
        load(table)
    assert "hunter2" not in f"{caught.value.message} {caught.value.hint}"


@pytest.mark.parametrize(
    "backup",
    [
        {"backup_config": {"s3backupconfig": {"bucket_name": "b", "secret_key": "hunter2", "custom_ca": "pem"}}},
        {"backup_config": {"s3_backup_config": {"bucket_name": "b", "secret_key": "hunter2", "custom_ca": "pem"}}},
        {"backupConfig": {"s3BackupConfig": {"bucketName": "b", "secretKey": "hunter2", "customCa": "pem"}}},
    ],
)
def test_init_copies_the_bucket_but_not_the_keys(backup):
    [[table]] = (each.values() for each in backup.values())
    table |= {"endpoint": "minio:9000", "folder": "prod", "region": ""}
    config = {"nodes": [{"address": "10.0.0.1", "role": ["etcd"]}], "services": {"etcd": backup}}
    text = render_inventory_toml(draft_from_rke(config, Path("cluster.yml"), None), SOURCE)
    assert parse_fleet(text, SOURCE).s3 == S3Settings("b", "minio:9000", "prod")
    assert "hunter2" not in text and "ca_file" in text
