package config

import (
	"reflect"
	"slices"
	"strings"
)

// liveKeys are what a running agent takes over. Everything else is wired in when the agent is opened.
func liveKeys() []string {
	return []string{
		"log_level", "leave_on_interrupt", "leave_on_terminate",
		"server.retry_join", "server.retry_interval", "server.snapshots.interval", "server.snapshots.retain",
		"server.snapshots.directory",
		"client.meta", "ingress.trusted_proxies",
		"ingress.acme.email", "ingress.acme.directory", "ingress.acme.ca_file",
		"server.webhook", "ui.label", "ui.color", "tls.cert_file", "tls.key_file",
	}
}

// Reload returns what a running agent goes by after it has read next: now, with the keys that take effect at once. It
// names those, compared with what counts now, and the ones that need a restart, compared with what the agent was opened
// with.
func Reload(now, opened, next Config) (merged Config, changed, restart []string) {
	merged = now
	for _, k := range Keys() {
		if strings.Contains(k.Path, ".server_join.") || k.Path == "ui.label.text" ||
			strings.HasPrefix(k.Path, registryBlock) {
			continue // other names of the same, and what is compared as a whole
		}
		live := slices.Contains(liveKeys(), k.Path)
		old := opened
		if live {
			old = now
		}
		switch was, is := reflect.ValueOf(k.field(&old)).Elem(), reflect.ValueOf(k.field(&next)).Elem(); {
		case reflect.DeepEqual(was.Interface(), is.Interface()) || emptied(was, is):
		case live:
			changed = append(changed, k.Path)
			reflect.ValueOf(k.field(&merged)).Elem().Set(is)
		default:
			restart = append(restart, k.Path)
		}
	}
	if !reflect.DeepEqual(now.Client.HostVolumes, next.Client.HostVolumes) {
		merged.Client.HostVolumes = next.Client.HostVolumes
		changed = append(changed, "client.host_volume")
	}
	if !slices.Equal(now.Ingress.Certificates, next.Ingress.Certificates) {
		merged.Ingress.Certificates = next.Ingress.Certificates
		changed = append(changed, "ingress.certificate")
	}
	if !reflect.DeepEqual(opened.Client.HostNetworks, next.Client.HostNetworks) {
		restart = append(restart, "client.host_network")
	}
	if !reflect.DeepEqual(opened.Client.Devices, next.Client.Devices) {
		restart = append(restart, "client.device")
	}
	if !reflect.DeepEqual(opened.Drivers.Containers.Registries, next.Drivers.Containers.Registries) {
		restart = append(restart, registryBlock)
	}
	return merged, changed, restart
}

// emptied reports whether two lists or maps hold nothing, one of them because it was never there.
func emptied(a, b reflect.Value) bool {
	switch a.Kind() {
	case reflect.Slice, reflect.Map:
		return a.Len() == 0 && b.Len() == 0
	}
	return false
}
