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

	"github.com/drover-io/drover/internal/redact"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/artifacts"
	"github.com/drover-io/drover/runtime/containerd"
	"github.com/drover-io/drover/runtime/exec"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes"
)

// fingerprintTimeout bounds one look at the node's drivers: starting the embedded containerd is part of the first.
const fingerprintTimeout = 10 * time.Second

// cgroupMount is where the cgroup file systems are mounted.
const cgroupMount = "/sys/fs/cgroup"

func (c *Client) runnerConfig() runtime.Config {
	cfg := runtime.DefaultConfig()
	cfg.Node = c.current
	cfg.Devices = c.devices
	cfg.Probe = c.checkers.probe
	cfg.Volume = c.volumes.store.Path
	cfg.Steps = c.steps
	cfg.Complete = c.complete
	cfg.Services = c.NetTable
	cfg.Linger = c.linger
	cfg.Called = c.called
	cfg.Variables = c.readVariables
	cfg.Budgeted = c.budgeted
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
		cfg.Download, cfg.LocalFiles = artifacts.Get, c.localFiles()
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

// redact hides secrets in what a driver logs: the name of an image may come from a variable.
func (c *Client) redact(text string) string {
	if r := c.redactor.Load(); r != nil {
		return r.Redact(text)
	}
	return text
}

// localFiles are the files of this node that containers may name as sources.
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

// steps are what an allocation needs beside its directories.
func (c *Client) steps(in runtime.StepInput) []runtime.Step {
	steps := c.volumes.steps(in)
	if c.pods != nil {
		steps = append(steps, c.pods.steps(in)...)
	}
	if c.hasNames() {
		steps = append(steps, c.names.steps(in)...)
	}
	return steps
}

// complete adds to a task's specification what the node has made for it.
func (c *Client) complete(in runtime.StepInput, spec *runtime.TaskSpec) {
	if c.pods != nil {
		c.pods.complete(in, spec)
	}
	if c.hasNames() {
		c.names.complete(in, spec)
	}
}

// openCpusets finds out whether tasks can have cores for themselves here.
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

// devices are what this machine offers: what its configuration names, and what is found on it. A device node that has
// gone makes its instance unhealthy.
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

// openDrivers opens what runs tasks on this node. clusterID may be nil if no task will be started.
func (c *Client) openDrivers(clusterID func() string) error {
	if c.cfg.Simulated != nil {
		c.drivers = c.cfg.Simulated
		return nil
	}
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find own binary: %w", err)
	}
	c.drivers = map[string]runtime.Driver{}
	plain, err := c.cfg.openExec()
	if err != nil {
		return err
	}
	if c.wants(plain.Name()) {
		c.drivers[plain.Name()] = plain
	}
	if os.Geteuid() != 0 || !c.wants("containerd") {
		return nil // containers need root
	}
	box := c.cfg.Drivers.Containers
	ctr, err := containerd.Open(containerd.Config{
		Address: c.cfg.Drivers.ContainerdAddress, NodeID: c.cfg.NodeID, ClusterID: clusterID,
		DataDir: c.cfg.DataDir, Volume: volumes.Open(filepath.Join(c.cfg.DataDir, "volumes")).Path,
		SelfExe: self, RuncPath: c.cfg.Drivers.RuncPath, Logger: redact.Logger(c.log, c.redact),
		VolumeCreated: c.LookAgain,
		Policy:        box.Policy(), Pulls: box.Pulls(c.cfg.Drivers.PlainHTTP), Pids: int64(box.PidsLimit),
		Images: containerd.ImageGC{Enabled: box.GCImages, Delay: box.GCImageDelay,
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
	})
}

// wants reports whether the configuration lets a driver be used.
func (c *Client) wants(driver string) bool {
	enabled := c.cfg.Drivers.Enabled
	return len(enabled) == 0 || slices.ContainsFunc(enabled,
		func(name string) bool { return runtime.CanonicalDriver(name) == driver })
}

// fingerprint says what this node is and what it has to give.
func (c *Client) fingerprint(ctx context.Context) *state.Node {
	ctx, cancel := context.WithTimeout(ctx, fingerprintTimeout)
	defer cancel()
	cfg := runtime.DefaultHostConfig()
	cfg.DataDir = c.cfg.DataDir
	cfg.Version = c.cfg.Version
	cfg.HostIP = c.cfg.HostIP
	own := c.cfg.Client
	cfg.MinDynamicPort = own.MinDynamicPort
	cfg.MaxDynamicPort = own.MaxDynamicPort
	kept, _ := runtime.ParseCores(own.Reserved.Cores) // Validate has read it
	if c.cpusets != nil {
		cfg.Cores = c.cpusets.Cores()
	}
	cfg.Reserved = runtime.Reserved{CPU: own.Reserved.CPU, Cores: kept, MemoryMB: own.Reserved.MemoryMB,
		DiskMB: own.Reserved.DiskMB, Ports: own.Reserved.Ports}
	attrs, res, err := runtime.FingerprintHost(cfg)
	if err != nil {
		c.log.Error("cannot detect this node's resources; nothing can be placed here", "error", err)
		attrs = map[string]string{}
	}
	res.Devices = runtime.NodeDevices(c.devices())
	volumes, missing := runtime.FindVolumes(c.agent.Config().Client.HostVolumes)
	if text := strings.Join(missing, ", "); text != c.missing {
		c.missing = text
		if text != "" {
			c.log.Warn("these volumes are not there, and not offered to jobs", "volumes", text)
		}
	}
	node := &state.Node{
		ID: c.cfg.NodeID, Name: c.cfg.Name, Datacenter: c.cfg.Datacenter, Region: c.cfg.Region, NodePool: own.NodePool,
		NodeClass: own.NodeClass,
		PeerAddr:  c.cfg.PeerAddr, HTTPAddr: c.cfg.HTTPAddr, HostIP: c.cfg.HostIP,
		Attributes: attrs, Meta: c.agent.Config().Client.Meta, Drivers: map[string]state.DriverInfo{}, Resources: res,
		HostVolumes: volumes, HostNetworks: c.hostNetworks(), Level: state.MaxLevel,
		Boot: c.agent.Boot(), BootID: c.cfg.BootID, NamedVolumes: c.namedVolumes(),
	}
	if os.Geteuid() != 0 && c.cfg.Simulated == nil && c.wants("containerd") { // openDrivers has left it out
		node.Drivers["containerd"] = state.DriverInfo{HealthDescription: containerd.NeedsRoot}
	}
	switch {
	case c.cfg.Simulated != nil:
		node.MTU = ordinaryMTU
	case c.pods != nil: // it is opened after the first look
		c.pods.describe(node)
		c.describeShared(node)
	}
	for name, d := range c.drivers {
		f := d.Fingerprint(ctx)
		node.Drivers[name] = f.Info
		maps.Copy(node.Attributes, f.Attributes)
	}
	c.describePorts(node)
	if problem := c.NamesProblem(); problem != "" {
		node.Attributes[state.AttrNoNames] = problem
		if fault := c.names.Fault(); fault != "" {
			node.Attributes[state.AttrNamesFault] = fault
		}
	}
	if problem := c.IngressProblem(); problem != "" {
		node.Attributes[state.AttrNoIngress] = problem
	}
	return node
}

// volatile are attributes that change all the time and are worth no registration of their own.
func volatile() []string { return []string{"unique.storage.bytesfree"} }

// sameMachine reports whether two fingerprints say the same of what matters.
func sameMachine(x, y *state.Node) bool {
	a, b := *x, *y
	a.Attributes, b.Attributes = maps.Clone(a.Attributes), maps.Clone(b.Attributes)
	for _, name := range volatile() {
		delete(a.Attributes, name)
		delete(b.Attributes, name)
	}
	// Free disk moves with every log line; a change of less than a tenth is none.
	if diff := a.Resources.DiskMB - b.Resources.DiskMB; max(diff, -diff) < max(a.Resources.DiskMB,
		b.Resources.DiskMB)/10 {
		a.Resources.DiskMB = b.Resources.DiskMB
	}
	return reflect.DeepEqual(a, b)
}

// current is the node as last fingerprinted.
func (c *Client) current() *state.Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.node
}
