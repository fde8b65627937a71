package node

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"maps"
	"os"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/network/netnode"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// fingerprintTimeout limits one fingerprint of the drivers. The first one includes starting the embedded containerd.
const fingerprintTimeout = 10 * time.Second

// cgroupMount is where the cgroup file systems are mounted.
const cgroupMount = "/sys/fs/cgroup"

// fingerprint detects the node's attributes, resources and drivers.
func (c *Client) fingerprint(ctx context.Context) *state.Node {
	ctx, cancel := context.WithTimeout(ctx, fingerprintTimeout)
	defer cancel()
	cfg := runtime.DefaultHostConfig()
	cfg.DataDir = c.cfg.DataDir
	cfg.Version = c.cfg.Version
	cfg.HostIP = c.cfg.HostIP
	clientCfg := c.cfg.Client
	cfg.MinDynamicPort = clientCfg.MinDynamicPort
	cfg.MaxDynamicPort = clientCfg.MaxDynamicPort
	reservedCores, _ := runtime.ParseCores(clientCfg.Reserved.Cores) // checked by Validate
	if c.cpusets != nil {
		cfg.Cores = c.cpusets.Cores()
	}
	cfg.Reserved = runtime.Reserved{CPU: clientCfg.Reserved.CPU, Cores: reservedCores,
		MemoryMB: clientCfg.Reserved.MemoryMB,
		DiskMB:   clientCfg.Reserved.DiskMB, Ports: clientCfg.Reserved.Ports}
	attrs, res, err := runtime.FingerprintHost(cfg)
	condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "detect the node's resources", err)
	if err != nil {
		c.log.Error("cannot detect this node's resources; no allocations can be placed on it", "error", err)
		attrs = map[string]string{}
	}
	res.Devices = runtime.NodeDevices(c.devices())
	node := &state.Node{
		ID: c.cfg.NodeID, Name: c.cfg.Name, Datacenter: c.cfg.Datacenter, Region: c.cfg.Region,
		NodePool:  clientCfg.NodePool,
		NodeClass: clientCfg.NodeClass,
		PeerAddr:  c.cfg.PeerAddr, HTTPAddr: c.cfg.HTTPAddr, HostIP: c.cfg.HostIP,
		Site: c.cfg.Site, PublicAddress: c.cfg.PublicAddress,
		Attributes: attrs, Meta: c.Metadata().Meta, Drivers: map[string]state.DriverInfo{}, Resources: res,
		HostNetworks: c.hostNetworks(), Level: state.MaxLevel,
		Boot: c.agent.Boot(), BootID: c.cfg.BootID, NamedVolumes: c.namedVolumes(),
	}
	node.Attributes[state.AttrPrepares] = "true"
	if clientCfg.MaxKillTimeout > 0 {
		node.Attributes[state.AttrMaxKillTimeout] = clientCfg.MaxKillTimeout.String()
	}
	if ids := c.outdated.allocs(); ids != "" {
		node.Attributes[state.AttrOutdatedAllocs] = ids
	}
	c.describeHostVolumes(node)
	c.describeShares(node)
	c.describeDisk(node)
	if os.Geteuid() != 0 && c.cfg.Simulated == nil && c.driverEnabled("containerd") { // openDrivers skipped it
		node.Drivers["containerd"] = state.DriverInfo{HealthDescription: containerd.NeedsRoot}
	}
	switch {
	case c.cfg.Simulated != nil:
		key := sha256.Sum256([]byte(c.cfg.NodeID)) // a simulated pod network carries no traffic
		node.MTU, node.NetKey = netnode.DefaultMTU, base64.StdEncoding.EncodeToString(key[:])
	case c.pods != nil: // nil during the first fingerprint
		c.pods.Describe(node)
		c.describeFloatingIP(node)
	}
	for name, d := range c.drivers {
		f := d.Fingerprint(ctx)
		node.Drivers[name] = f.Info
		maps.Copy(node.Attributes, f.Attributes)
	}
	if c.cfg.Drivers.DisableRawExec {
		node.Drivers["raw_exec"] = state.DriverInfo{HealthDescription: "the node sets drivers.exec.disable_raw_exec"}
		delete(node.Attributes, "driver.raw_exec")
	}
	node.CSIPlugins = c.csi.Plugins()
	c.describePorts(node)
	c.pool.Describe(ctx, node)
	c.describeFencing(node)
	c.describeRestic(node)
	c.describeDocker(ctx, node)
	describeCompatibility(node)
	c.describeEdge(node)

	condition.ObserveFingerprint(context.WithoutCancel(ctx), node) // a driver that hangs has used up the timeout
	if c.cfg.Conditions != nil {
		node.Conditions = c.cfg.Conditions()
	}
	return node
}

// describeHostVolumes offers the host volumes whose directories exist, and names the others in attributes.
func (c *Client) describeHostVolumes(node *state.Node) {
	declared := c.agent.Config().Client.HostVolumes
	volumes, missing := runtime.FindVolumes(declared)
	if text := strings.Join(missing, ", "); text != c.missingVolumes {
		c.missingVolumes = text
		if text != "" {
			c.log.Warn("host volumes do not exist and are not offered to jobs", "volumes", text)
		}
	}

	node.HostVolumes = state.HostVolumesByKey(volumes)
	for name := range declared {
		if _, exists := volumes[name]; !exists {
			node.Attributes[state.AttrMissingHostVolume(state.BareVolumeKey(name))] = "true"
		}
	}
}

// describeCompatibility adds the attributes with which job files require Nomad, or a program that Drover stands in for:
// Consul for service discovery, Vault for key-value secrets, and the CNI plugins for bridge networks.
func describeCompatibility(n *state.Node) {
	maps.Copy(n.Attributes, map[string]string{
		"nomad.service_discovery": "true", "unique.advertise.address": n.HTTPAddr,
		"consul.version": "1.20.0", "consul.datacenter": n.Datacenter, "unique.consul.name": n.Name,
		"vault.version": "1.18.0", "vault.accessible": "true",
	})
	if n.MTU > 0 { // the node has a pod network
		n.Attributes["nomad.bridge.hairpin_mode"] = "true" // an allocation can connect to its own published ports
		for _, plugin := range []string{"bridge", "firewall", "host-local", "loopback", "portmap"} {
			n.Attributes["plugins.cni.version."+plugin] = "v1.6.0"
		}
	}
}

// attrFreeBytes changes constantly. Restores are placed by it, so a large change justifies a new registration.
const attrFreeBytes = "unique.storage.bytesfree"

// sameFreeSpace reports whether the free disk space in two fingerprints differs by at most 10% or 100 MiB.
func sameFreeSpace(x, y *state.Node) bool {
	a, _ := strconv.ParseInt(x.Attributes[attrFreeBytes], 10, 64) // 0 if it is unknown
	b, _ := strconv.ParseInt(y.Attributes[attrFreeBytes], 10, 64) // likewise
	return max(a-b, b-a) <= max(a/10, b/10, 100<<20)
}

// sameFingerprint reports whether two fingerprints are equal, ignoring insignificant changes.
func sameFingerprint(x, y *state.Node) bool {
	a, b := *x, *y
	a.Attributes, b.Attributes = maps.Clone(a.Attributes), maps.Clone(b.Attributes)
	if sameFreeSpace(x, y) {
		delete(a.Attributes, attrFreeBytes)
		delete(b.Attributes, attrFreeBytes)
	}
	// Free disk space changes with every log line, so ignore changes of less than 10%.
	if diff := a.Resources.DiskMB - b.Resources.DiskMB; max(diff, -diff) < max(a.Resources.DiskMB,
		b.Resources.DiskMB)/10 {
		a.Resources.DiskMB = b.Resources.DiskMB
	}
	if diff := a.Resources.PoolMB - b.Resources.PoolMB; max(diff, -diff) < a.Resources.PoolMB/20 { // follows it
		a.Resources.PoolMB = b.Resources.PoolMB
	}
	return reflect.DeepEqual(a, b)
}

// current returns the latest fingerprint.
func (c *Client) current() *state.Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.node
}

func (c *Client) describeRestic(node *state.Node) {
	if c.cfg.Simulated != nil { // a simulation has too many nodes to start a program for each
		node.Attributes[state.AttrRestic] = "simulated"
		return
	}
	if p, err := c.restic.Find(); err == nil { // the leader reports a node that needs it and lacks it
		node.Attributes[state.AttrRestic] = p.Version
	}
}

// describeEdge adds the state of the resolver and the ingress.
func (c *Client) describeEdge(node *state.Node) {
	if c.edge != nil {
		c.edge.Describe(node)
	}
	if problem := c.NamesProblem(); problem != "" {
		node.Attributes[state.AttrNoNames] = problem
		if fault := c.edge.Fault(); fault != "" {
			node.Attributes[state.AttrNamesFault] = fault
		}
	}
	if problem := c.IngressProblem(); problem != "" {
		node.Attributes[state.AttrNoIngress] = problem
	}
}
