package node

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/agent/node/internal/netsync"
	"github.com/drover-io/drover/internal/domain/condition"
	"github.com/drover-io/drover/internal/redact"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/artifacts"
	"github.com/drover-io/drover/runtime/containerd"
	"github.com/drover-io/drover/runtime/exec"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes"
)

// fingerprintTimeout limits one fingerprint of the drivers. The first one includes starting the embedded containerd.
const fingerprintTimeout = 10 * time.Second

// cgroupMount is where the cgroup file systems are mounted.
const cgroupMount = "/sys/fs/cgroup"

func (c *Client) runnerConfig() runtime.Config {
	cfg := runtime.DefaultConfig()
	cfg.Node = c.current
	cfg.Devices = c.devices
	cfg.Probe = c.prober.probe
	cfg.Volume = c.volumes.store.Path
	cfg.VolumeBackends = c.volumeBackends
	cfg.Steps = c.steps
	cfg.Plugins = c.csi
	cfg.Complete = c.complete
	cfg.Services = c.NetTable
	cfg.Linger = c.propagationDelay
	cfg.Called = c.hasPendingConns
	cfg.Variables = c.readVariables
	cfg.SignIdentity = c.signIdentity
	cfg.Budgeted = c.budgeted
	cfg.Watchdog, cfg.RenewLeases = c.watchdog, c.renewSingletons
	cfg.ConfineTemplates = c.cfg.ConfineTemplates
	if c.cpusets != nil {
		cfg.Pin = c.cpusets.Pin
	}
	cfg.NodeID = c.cfg.NodeID
	cfg.Dir = filepath.Join(c.cfg.DataDir, "client")
	cfg.Drivers = c.drivers
	cfg.ClusterID, cfg.Boot, cfg.BootID = c.agent.ClusterID, c.agent.Boot(), c.cfg.BootID
	cfg.Logger = c.log
	cfg.MaxKillTimeout = c.cfg.Client.MaxKillTimeout
	cfg.MaxEnded = c.cfg.Client.GCMaxAllocs
	cfg.TidyEvery = c.cfg.Client.GCInterval
	if c.cfg.Simulated == nil { // simulated nodes have no processes
		cfg.Download, cfg.LocalFiles = artifacts.NewBudget().Get, c.localFiles()
		cfg.TaskAPI = true
	}
	if os.Geteuid() == 0 {
		cfg.Cgroup = "/drover/" + c.cfg.NodeID
		if c.cfg.Simulated == nil {
			cfg.HoldSecrets = true
			cfg.Cgroups = cgroupMount
			cfg.Weigh = runtime.OpenAllocGroups(cgroupMount).Weigh
		}
	}
	return cfg
}

// redact masks secrets in driver logs. An image name, for example, may come from a variable.
func (c *Client) redact(text string) string {
	if r := c.redactor.Load(); r != nil {
		return r.Redact(text)
	}
	return text
}

// localFiles returns the policy for local files that containers may use as sources.
func (c *Client) localFiles() *runtime.LocalFiles {
	files := &runtime.LocalFiles{Allowed: c.cfg.Drivers.Containers.AllowFiles, DataDir: filepath.Clean(c.cfg.DataDir)}
	if c.cfg.Drivers.Containers.HostVolumes {
		files.Allowed = []string{"/"}
	}
	if resolved, err := filepath.EvalSymlinks(files.DataDir); err == nil {
		files.DataDir = resolved
	}
	return files
}

// steps returns the setup steps that an allocation needs in addition to its directories.
func (c *Client) steps(in runtime.StepInput) []runtime.Step {
	steps := append(c.volumes.steps(in), c.catalogSteps(in.Alloc)...)
	if c.pods != nil {
		steps = append(steps, c.pods.Steps(in)...)
	} else if c.cfg.Simulated != nil && in.Alloc.Slot > 0 {
		steps = append(steps, c.simulatedPodStep(in.Alloc))
	}
	if c.hasDNS() {
		steps = append(steps, c.edge.Steps(in)...)
	}
	return steps
}

// complete adds the node's network and DNS settings to a task's specification.
func (c *Client) complete(in runtime.StepInput, spec *runtime.TaskSpec) {
	if c.pods != nil {
		c.pods.Complete(in, spec)
	} else if c.cfg.Simulated != nil {
		c.completeSimulatedPod(in, spec)
	}
	if c.hasDNS() {
		c.edge.Complete(in, spec)
	}
}

// openCpusets enables core reservation if the node supports it.
func (c *Client) openCpusets() {
	if os.Geteuid() != 0 || c.cfg.Simulated != nil { // simulated nodes have no cgroups
		return
	}
	sets, err := runtime.OpenCpusets(cgroupMount)
	if err != nil {
		c.log.Info("this node cannot reserve cores for tasks", "reason", err)
		return
	}
	c.cpusets = sets
}

// devices returns the node's configured and detected devices. An instance whose device file is missing is unhealthy.
func (c *Client) devices() []runtime.HostDevice {
	var all []runtime.HostDevice
	for _, dev := range c.cfg.Client.Devices {
		all = append(all, dev.HostDevice())
	}
	if c.cfg.Client.DetectDevices && os.Geteuid() == 0 && c.cfg.Simulated == nil {
		all = runtime.MergeDevices(all, runtime.FindDevices("/"))
	}
	return runtime.CheckDevices("/", all)
}

// openDrivers opens the node's task drivers. clusterID may be nil if no task will be started.
func (c *Client) openDrivers(clusterID func() string) error {
	if c.cfg.Simulated != nil {
		c.drivers = c.cfg.Simulated
		return nil
	}
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find the drover executable: %w", err)
	}
	c.drivers = map[string]runtime.Driver{}
	execDriver, err := c.cfg.openExec()
	if err != nil {
		return err
	}
	if c.driverEnabled(execDriver.Name()) {
		c.drivers[execDriver.Name()] = execDriver
	}
	if os.Geteuid() != 0 || !c.driverEnabled("containerd") {
		return nil // containers need root
	}
	containers := c.cfg.Drivers.Containers
	ctr, err := containerd.Open(containerd.Config{
		Address: c.cfg.Drivers.ContainerdAddress, NodeID: c.cfg.NodeID, ClusterID: clusterID,
		DataDir: c.cfg.DataDir, Volume: volumes.Open(filepath.Join(c.cfg.DataDir, "volumes")).Path,
		SelfExe: self, RuncPath: c.cfg.Drivers.RuncPath, Logger: redact.Logger(c.log, c.redact),
		VolumeCreated: c.LookAgain,
		Policy:        containers.Policy(), Pulls: containers.Pulls(c.cfg.Drivers.PlainHTTP),
		Pids: int64(containers.PidsLimit),
		Images: containerd.ImageGC{Enabled: containers.GCImages, Delay: containers.GCImageDelay,
			DiskPercent: c.cfg.Client.GCDiskPercent},
	})
	if err != nil {
		return err
	}
	c.drivers[ctr.Name()] = ctr
	c.closers = append(c.closers, ctr.Close)
	return nil
}

func (c Config) openExec() (*exec.Driver, error) {
	return exec.Open(exec.Config{
		Dir: filepath.Join(c.DataDir, "exec"), DataDir: c.DataDir, Isolation: c.Drivers.ExecIsolation,
		Logger: c.Logger.Named("exec"),
		Policy: &exec.Policy{DisableRawExec: c.Drivers.DisableRawExec, DefaultUser: c.Drivers.ExecUser,
			DeniedUsers: c.Drivers.ExecDeniedUsers},
	})
}

// driverEnabled reports whether the configuration allows a driver.
func (c *Client) driverEnabled(driver string) bool {
	enabled := c.cfg.Drivers.Enabled
	return len(enabled) == 0 || slices.ContainsFunc(enabled,
		func(name string) bool { return runtime.CanonicalDriver(name) == driver })
}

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
	volumes, missing := runtime.FindVolumes(c.agent.Config().Client.HostVolumes)
	if text := strings.Join(missing, ", "); text != c.missingVolumes {
		c.missingVolumes = text
		if text != "" {
			c.log.Warn("host volumes do not exist and are not offered to jobs", "volumes", text)
		}
	}
	node := &state.Node{
		ID: c.cfg.NodeID, Name: c.cfg.Name, Datacenter: c.cfg.Datacenter, Region: c.cfg.Region,
		NodePool:  clientCfg.NodePool,
		NodeClass: clientCfg.NodeClass,
		PeerAddr:  c.cfg.PeerAddr, HTTPAddr: c.cfg.HTTPAddr, HostIP: c.cfg.HostIP,
		Attributes: attrs, Meta: c.Metadata().Meta, Drivers: map[string]state.DriverInfo{}, Resources: res,
		HostVolumes: state.HostVolumesByKey(volumes), HostNetworks: c.hostNetworks(), Level: state.MaxLevel,
		Boot: c.agent.Boot(), BootID: c.cfg.BootID, NamedVolumes: c.namedVolumes(),
	}
	c.describeShares(node)
	if os.Geteuid() != 0 && c.cfg.Simulated == nil && c.driverEnabled("containerd") { // openDrivers skipped it
		node.Drivers["containerd"] = state.DriverInfo{HealthDescription: containerd.NeedsRoot}
	}
	switch {
	case c.cfg.Simulated != nil:
		node.MTU = netsync.DefaultMTU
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
	describeCompatibility(node)
	if problem := c.NamesProblem(); problem != "" {
		node.Attributes[state.AttrNoNames] = problem
		if fault := c.edge.Fault(); fault != "" {
			node.Attributes[state.AttrNamesFault] = fault
		}
	}
	if problem := c.IngressProblem(); problem != "" {
		node.Attributes[state.AttrNoIngress] = problem
	}

	condition.ObserveFingerprint(context.WithoutCancel(ctx), node) // a driver that hangs has used up the timeout
	if c.cfg.Conditions != nil {
		node.Conditions = c.cfg.Conditions()
	}
	return node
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

// volatileAttributes returns the attributes that change constantly and do not justify a new registration.
func volatileAttributes() []string { return []string{"unique.storage.bytesfree"} }

// sameFingerprint reports whether two fingerprints are equal, ignoring insignificant changes.
func sameFingerprint(x, y *state.Node) bool {
	a, b := *x, *y
	a.Attributes, b.Attributes = maps.Clone(a.Attributes), maps.Clone(b.Attributes)
	for _, name := range volatileAttributes() {
		delete(a.Attributes, name)
		delete(b.Attributes, name)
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
