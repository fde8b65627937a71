// Package failover is an HTTP transport for the API client that uses whichever server of a cluster works.
//
// Before the first request it probes the servers, the preferred one first, and selects one that is in contact with the
// leader. It selects again when a request fails, and when a request makes no progress and the server fails a probe
// that another server passes. A slow server is never abandoned for a dead one.
//
// A request is sent again only if it did not leave this machine, if the server responded that it did nothing, or if
// repeating it is safe: a read, or a write that the cluster recognizes by its request ID.
//
// Probes carry no token. The package keeps nothing on disk and verifies no certificates: both are up to its caller.
package failover
