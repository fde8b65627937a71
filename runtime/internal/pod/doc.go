// Package pod creates what the containers of a Kubernetes pod share: an IPC namespace, file systems in memory, and
// volumes with the kubelet's owners and modes. All of it is in the allocation's directory, and no process holds it, so
// it outlives containers and the agent. Every method creates only what is missing, as after a crash or a reboot.
//
// The caller must be root, and must serialize the calls that mount for one allocation.
package pod
