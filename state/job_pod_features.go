package state

import (
	"cmp"
	"slices"
)

// PodFeature returns the name of a setting of the group that only agents from feature.Pods on implement, or "".
func (g *TaskGroup) PodFeature() string {
	if g.network().Subdomain != "" {
		return "network.subdomain"
	}
	if g.FailOnTimeout {
		return "fail_on_timeout"
	}
	if g.Update.ImmediateAccess {
		return "update.immediate_access"
	}
	if name := serviceFeature(g.Services); name != "" {
		return name
	}
	for _, v := range g.Volumes {
		if v.Group != nil {
			return "volume.group"
		}
	}

	for i := range g.Tasks {
		if name := g.Tasks[i].podFeature(); name != "" {
			return name
		}
	}
	return ""
}

func (t *Task) podFeature() string {
	switch {
	case len(t.Probes) > 0:
		return "probe"
	case t.PreStop != nil:
		return "pre_stop"
	case t.ExpandEnv != nil:
		return "expand_env"
	case t.Lifecycle != nil && t.Lifecycle.After != "":
		return "lifecycle.after"
	case slices.ContainsFunc(t.VolumeMounts, func(m VolumeMount) bool { return m.SubPath != "" }):
		return "volume_mount.sub_path"
	case slices.ContainsFunc(t.Templates, func(t Template) bool { return t.Directory }):
		return "secret.directory"
	}
	return cmp.Or(t.fileFeature(), serviceFeature(t.Services))
}

func serviceFeature(services []Service) string {
	for i := range services {
		switch s := &services[i]; {
		case s.Headless:
			return "service.headless"
		case s.PublishNotReady:
			return "service.publish_not_ready"
		}
	}
	return ""
}
