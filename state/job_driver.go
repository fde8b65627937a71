package state

// DriverOf returns the name of the driver that runs a task, which is its key in Node.Drivers.
func DriverOf(t *Task) string { return CanonicalDriver(t.Driver) }

// CanonicalDriver maps a driver name in a job file to the driver that implements it: docker and podman to containerd,
// and raw_exec to exec. Other names are returned unchanged.
func CanonicalDriver(name string) string {
	switch name {
	case "docker", "podman":
		return "containerd"
	case "raw_exec":
		return "exec"
	}
	return name
}
