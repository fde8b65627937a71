package config

import (
	"reflect"
	"slices"
	"strings"
)

// reloadableKeys returns the keys that a running agent can reload. All other keys require a restart.
func reloadableKeys() []string {
	keys := []string{
		"log_level", "leave_on_interrupt", "leave_on_terminate", "remote_upgrade",
		"server.retry_join", "server.retry_interval", "server.snapshots.interval", "server.snapshots.retain",
		"server.snapshots.directory",
		"client.meta", "client.storage_pool.replication_rate", "ingress.trusted_proxies",
		"server.webhook", "ui.label", "ui.color", "tls.cert_file", "tls.key_file", "consul_catalog.allow_cidrs",
	}
	for _, k := range acmeKeys() {
		keys = append(keys, k.Path)
	}
	return keys
}

// Reload merges a newly loaded configuration, next, into the current one. It returns current with the reloadable
// settings of next, the reloadable keys that differ from current, and the keys that require a restart because they
// differ from opened, the configuration at startup.
func Reload(current, opened, next Config) (merged Config, changed, restart []string) {
	merged = current
	for _, k := range Keys() {
		if strings.Contains(k.Path, ".server_join.") || k.Path == "ui.label.text" ||
			strings.HasPrefix(k.Path, registryBlock) {
			continue // aliases, and registries, which are compared below
		}
		reloadable := slices.Contains(reloadableKeys(), k.Path)
		old := opened
		if reloadable {
			old = current
		}
		switch oldValue, newValue := reflect.ValueOf(k.field(&old)).Elem(), reflect.ValueOf(k.field(&next)).Elem(); {
		case reflect.DeepEqual(oldValue.Interface(), newValue.Interface()) || bothEmpty(oldValue, newValue):
		case reloadable:
			changed = append(changed, k.Path)
			reflect.ValueOf(k.field(&merged)).Elem().Set(newValue)
		default:
			restart = append(restart, k.Path)
		}
	}
	if !reflect.DeepEqual(current.Client.HostVolumes, next.Client.HostVolumes) {
		merged.Client.HostVolumes = next.Client.HostVolumes
		changed = append(changed, "client.host_volume")
	}
	if !slices.Equal(current.Ingress.Certificates, next.Ingress.Certificates) {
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

// bothEmpty reports whether a and b are empty slices or maps. Unlike reflect.DeepEqual, it treats nil as empty.
func bothEmpty(a, b reflect.Value) bool {
	switch a.Kind() {
	case reflect.Slice, reflect.Map:
		return a.Len() == 0 && b.Len() == 0
	}
	return false
}
