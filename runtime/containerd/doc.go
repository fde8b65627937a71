// Package containerd is the task driver that runs containers. Job files may also call it docker or podman.
//
// It uses a built-in daemon (see Daemon) that outlives the agent, unless the address of the host's containerd (1.6 or
// later) is configured. The choice is recorded in the data directory, because a node that switched daemons would lose
// track of its containers and images. A node that has recorded the host's daemon keeps it until MoveToBuiltIn.
//
// The driver holds no state that a restart could lose. Each container is labeled with its cluster, node, allocation and
// task, and its ID is derived from the allocation and task. The shim appends output to plain files. Exits are detected
// by waiting on the task and never from events, because containerd 2.x drops some events.
//
// A container has the label drover.unstarted until its start is requested, so that State can tell an interrupted start
// from an exit. Leases and temporary mounts are named after the container or the node, so that a new agent finds them.
// Reset sets that label again, on a container that keeps its writable layer for the next start.
//
// Two loops run while a driver is open. The sweep removes shims, sockets and files that belong to no container. The
// watchdog restarts the built-in daemon when it hangs; it never touches the host's.
//
// The package owns everything that it names: containers, snapshots, shims, the cgroups of its tasks and the agent's
// pinned network namespace. It rejects configuration that it would have to ignore. All methods are safe for concurrent
// use, and operations on one task are serialized.
package containerd
