// Package sitelink tracks the agents that gossip does not show, because they share no pool with this one.
//
// In a cluster with sites, every agent has a Poller with a request open to every server. From these, a server's
// Registry knows all agents. From the responses, an agent knows the servers, and whom to contact to join its pools.
package sitelink
