package jobcheck

import (
	"slices"
	"strings"
)

// nodeVariables lists the variables that a node can have, apart from its meta and those that nodeVariablePrefixes
// covers.
func nodeVariables() []string {
	return strings.Fields(`node.unique.id node.unique.name node.datacenter node.region node.pool node.class
		attr.cpu.arch attr.cpu.frequency attr.cpu.modelname attr.cpu.numcores attr.cpu.reservablecores
		attr.cpu.totalcompute attr.cpu.usablecompute attr.memory.totalbytes
		attr.kernel.arch attr.kernel.name attr.kernel.version
		attr.os.cgroups.version attr.os.name attr.os.signals attr.os.version
		attr.unique.advertise.address attr.unique.hostname attr.unique.network.ip-address
		attr.unique.storage.bytesfree attr.unique.storage.bytestotal attr.unique.storage.volume
		attr.driver.containerd attr.driver.exec attr.driver.fake attr.driver.raw_exec
		attr.driver.java attr.driver.java.version
		attr.driver.docker attr.driver.docker.os_type attr.driver.docker.privileged.enabled attr.driver.docker.runtimes
		attr.driver.docker.version attr.driver.docker.volumes.enabled
		attr.nomad.bridge.hairpin_mode attr.nomad.service_discovery attr.nomad.version
		attr.consul.datacenter attr.consul.version attr.unique.consul.name attr.vault.accessible attr.vault.version
		attr.plugins.cni.version.bridge attr.plugins.cni.version.firewall attr.plugins.cni.version.host-local
		attr.plugins.cni.version.loopback attr.plugins.cni.version.portmap`)
}

// nodeVariablePrefixes lists the groups of variables whose members are not checked.
func nodeVariablePrefixes() []string {
	return []string{"meta.", "attr.drover.", "attr.network.", "attr.numa.",
		"attr.driver.containerd.", "attr.driver.exec."}
}

// isNodeVariable reports whether name is in a namespace of node variables.
func isNodeVariable(name string) bool {
	root, _, dotted := strings.Cut(name, ".")
	return dotted && (root == "node" || root == "attr" || root == "meta")
}

// nodeCanHave reports whether any node can have a variable.
func nodeCanHave(name string) bool {
	return slices.ContainsFunc(nodeVariablePrefixes(), func(p string) bool { return strings.HasPrefix(name, p) }) ||
		slices.Contains(nodeVariables(), name)
}
