package state

// DockerFeature returns the name of a setting of the group that only agents from feature.Docker on implement, or "".
func (g *TaskGroup) DockerFeature() string {
	switch n := g.network(); {
	case n.DockerDNS:
		return "network.docker_dns"
	case n.setsProtocol():
		return "port.protocol"
	}

	if g.RestartPolicy.OnFailure {
		return "restart.on_failure"
	}

	for i := range g.Tasks {
		if name := g.Tasks[i].supervisionFeature(); name != "" {
			return name
		}
		if name := g.Tasks[i].dockerOption(); name != "" {
			return name
		}
		if name := g.Tasks[i].templateFeature(); name != "" {
			return name
		}
		for _, m := range g.Tasks[i].VolumeMounts {
			if m.CopyFromImage != nil {
				return "volume_mount.copy_from_image"
			}
		}
	}
	return g.volumeFeature()
}

// supervisionFeature is the part of DockerFeature that is in a task's restart and probe blocks.
func (t *Task) supervisionFeature() string {
	if t.RestartPolicy.OnFailure {
		return "restart.on_failure"
	}

	for _, p := range t.Probes {
		switch {
		case p.StartPeriod != 0:
			return "probe.start_period"
		case p.StartInterval != 0:
			return "probe.start_interval"
		case p.FromImage:
			return "probe.from_image"
		}
	}
	return ""
}

// dockerOption is the part of DockerFeature that is in a task's config block.
func (t *Task) dockerOption() string {
	options := []string{
		"docker_defaults", "domainname", "node_timezone", "cpu_cfs_quota", "healthcheck_inherit",
		"healthcheck_optional",
	}
	for _, key := range options {
		if t.Config[key] != nil {
			return key
		}
	}

	for _, key := range []string{"uid", "gid"} {
		if t.setsTmpfsOption(key) {
			return "tmpfs_options." + key
		}
	}
	return ""
}
