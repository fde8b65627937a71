// Package alertsink receives a cluster's alerts and heartbeats in tests. Serve a Sink on any listener, and use its URL
// as the webhook. In virtual time, set agenttest.Options.Alerts instead.
package alertsink
