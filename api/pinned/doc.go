// Package pinned lets a TLS client signal to an agent that it trusts the cluster's CA. The agent then presents its
// cluster-issued certificate, even for a host name for which it has an ACME certificate.
package pinned
