"""A sample of each shape of secret that is redacted."""

OWN = "osp_0123456789ab_" + "7" * 52
SHAPES = {
    "ours": OWN,
    "model": "sk-proj-abcdefghijklmnop1234567890",
    "github": "ghp_" + "a1B2" * 9,
    "github-fine": "github_pat_" + "a1B2" * 10,
    "aws": "AKIAIOSFODNN7EXAMPLE",
    "jwt": "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiIxMjM0NTY3ODkwIn0.dozjgNryP4J3jVmNHl0w5N",
    "pem": "-----BEGIN RSA PRIVATE KEY-----\nMIIEpAIBAAKCAQEA7\n-----END RSA PRIVATE KEY-----",
    "bearer": "Bearer abcdefghijklmnopqrstuvwxyz",
    "link": "https://runs.example.org/requests/2h8k1r-2?code=" + "7" * 52,
    "address": "postgres://app:hunter2hunter2@db.example/x",
}
