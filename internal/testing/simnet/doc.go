// Package simnet simulates a network in memory for tests of whole agents. It provides hosts with one IP address each,
// TCP connections, gossip packets, and common network and host failures. It works both inside and outside
// testing/synctest bubbles; inside one, waiting for timeouts takes no real time.
//
//	net := simnet.New(simnet.Options{})
//	defer net.Close()
//	a, b := net.Host("10.0.0.1"), net.Host("10.0.0.2")
//	ln, err := a.Listen(ctx, "10.0.0.1:80")
//	conn, err := b.Dial(ctx, "10.0.0.1:80")
//	gossip, err := b.GossipTransport("10.0.0.2:7946")
//	net.Cut(a, b)            // dials hang and writes are buffered; Heal delivers them, as TCP would
//	net.Kill(a, simnet.Refuse)
//
// A Host implements agent.Network. The faults have these effects:
//
//	Cut, CutOneWay, Isolate, Partition   packets are lost, dials hang until canceled, connections stall
//	Kill(h, Refuse)                      process crash: connections are reset, dials are refused
//	Kill(h, Silent)                      host failure: dials hang, peers receive nothing more
//	Freeze(h)                            SIGSTOP: dials succeed but get no response until Thaw
//	SetLoss                              a fraction of gossip packets is dropped
//
// Link faults can be limited to some protocols, so that gossip is blocked while TCP works, or vice versa. The code of a
// killed host keeps running in the test process until the test stops it, but all its network operations fail.
//
// In a bubble, never hold a mutex while waiting for the network: a goroutine that is blocked on that mutex stops
// virtual time. Use a channel with a capacity of one for a lock that must be held that long.
//
// Latency and packet loss come from a seeded generator. Runs are reproducible only as far as goroutine scheduling
// allows.
//
// The exported API of agent/agenttest refers to these types, so this package cannot move to internal/testing.
package simnet
