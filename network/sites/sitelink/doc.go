// Package sitelink keeps the agents of different sites in touch, where gossip and direct connections cannot.
//
// In a cluster with sites, every agent has a Poller with a request open to every server. From these, a server's
// Registry knows all agents, including those that share no gossip pool with it. From the responses, an agent knows the
// servers, and whom to contact to join its pools.
//
// A server's Hub reaches the nodes that accept no connections from other sites. It puts a random nonce in the response
// to a node's long poll. The node connects to the server's peer port, sends CallbackByte and the nonce, and then treats
// the connection as one that it has accepted. The nonce only pairs the connection with its dial: the server starts TLS
// as the client, and verifies the node.
//
// A worker asks a server to splice: to copy between the worker's connection and a callback. TLS runs end to end inside.
package sitelink
