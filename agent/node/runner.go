package node

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/drover-io/drover/internal/redact"
	"github.com/drover-io/drover/network/netnode"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/artifacts"
	"github.com/drover-io/drover/runtime/containerd"
	"github.com/drover-io/drover/runtime/exec"
	"github.com/drover-io/drover/runtime/watchdog"
	"github.com/drover-io/drover/volumes"
)

func (c *Client) runnerConfig() runtime.Config {
	cfg := runtime.DefaultConfig()
	cfg.Node = c.withRegion
	cfg.Devices = c.devices
	cfg.Probe = c.prober.probe
	cfg.Volume = c.volumes.Store().Path
	cfg.UseVolume = c.volumes.UseDir
	cfg.VolumeBackends = c.volumeBackends
	cfg.Steps = c.steps
	cfg.Plugins = c.csi
	cfg.Complete = c.complete
	cfg.Address = c.podAddr
	cfg.Silent, cfg.Level = c.isSilent, func() int { return c.Link.ClusterLevel() }
	cfg.Services = c.ServiceTable
	cfg.Linger = c.propagationDelay
	cfg.Called = c.hasPendingConns
	cfg.Variables = c.readVariables
	cfg.RegistryLogin = c.readRegistryLogin
	cfg.SignIdentity = c.signIdentity
	cfg.BeforeRemove = c.drainLogs
	cfg.Watchdog, cfg.RenewLeases = c.watchdog, c.renewSingletons
	cfg.ConfineTemplates = c.cfg.ConfineTemplates
	if c.cpusets != nil {
		cfg.Pin = c.cpusets.Pin
	}
	cfg.NodeID = c.cfg.NodeID
	cfg.Dir = filepath.Join(c.cfg.DataDir, "client")
	cfg.Drivers = c.drivers
	cfg.ClusterID, cfg.Boot, cfg.BootID = c.agent.ClusterID, c.agent.Boot(), c.cfg.BootID
	c.logsRestored = make(chan struct{})
	cfg.LogsRestored = c.logsRestored
	cfg.Logger = c.log
	cfg.MaxKillTimeout = c.cfg.Client.MaxKillTimeout
	cfg.MaxEnded = c.cfg.Client.GCMaxAllocs
	cfg.TidyEvery = c.cfg.Client.GCInterval
	if c.cfg.Simulated == nil { // simulated nodes have no processes
		cfg.Download, cfg.LocalFiles = artifacts.NewBudget().Get, c.localFiles()
		cfg.Uptime = watchdog.Now
		cfg.ExplainExit = netnode.ExplainExit
		cfg.TaskAPI = true
		cfg.WatchLogs = true
		cfg.Disk = c.diskConfig()
	}
	if os.Geteuid() == 0 {
		cfg.Cgroup = "/drover/" + c.cfg.NodeID
		if c.cfg.Simulated == nil {
			cfg.HoldSecrets = true
			cfg.Cgroups = cgroupMount
			cfg.Weigh = c.weighAndLimit()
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
	steps := append(c.volumes.StickyDiskSteps(in), c.catalogSteps(in.Alloc)...)
	if c.pods != nil {
		steps = append(steps, c.pods.ClosedPortSteps(in)...)
		steps = append(steps, c.pods.Steps(in)...)
	} else if c.cfg.Simulated != nil && in.Alloc.Slot > 0 {
		steps = append(steps, c.simulatedPodStep(in.Alloc))
	}
	if c.edge != nil {
		steps = append(steps, c.edge.Steps(in)...)
	}
	if c.pods != nil {
		steps = append(steps, c.pods.HeldPortSteps(in)...)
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
	if c.edge != nil {
		c.edge.Complete(in, spec)
	}
}

// isSilent implements runtime.Config.Silent. In a simulation, only the drivers know.
func (c *Client) isSilent(in runtime.StepInput) bool {
	for _, d := range c.cfg.Simulated {
		if simulated, ok := d.(interface{ Silent(allocID string) bool }); ok {
			return simulated.Silent(in.Alloc.ID)
		}
	}
	return c.pods != nil && c.pods.Silent(in)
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
