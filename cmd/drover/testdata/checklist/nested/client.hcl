data_dir = "/var/lib/nomad"
