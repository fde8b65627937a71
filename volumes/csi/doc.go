// Package csi is a client for plugins that implement the Container Storage Interface, version 1.
//
// A [Transport] carries calls to one plugin: [Socket] on the plugin's node, or a tunnel to that node elsewhere (see
// [Relay]). [Probe] and [Describe] use the Identity service, [Controller] the Controller service and [Node] the Node
// service. Only file system volumes are supported.
//
// All calls are idempotent and none is retried here. The caller must not make two calls for one volume at the same
// time, and uses [Permanent] and [Uncertain] to decide how to recover. Errors never contain secrets or mount flags.
//
// Package volumes/csi/csinode supervises the plugins on a node and mounts their volumes.
package csi
