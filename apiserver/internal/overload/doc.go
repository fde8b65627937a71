// Package overload keeps requests from exhausting an agent. A Gate limits how much work of each priority a server does
// at a time, and a Budget the memory for JSON request bodies, which the package also reads and decodes. A Cache lets
// requests share a response.
//
// The Go scheduler has no priorities, so Raft and leases stay fast only if few other goroutines are runnable. They
// never pass through the Gate. Other requests wait there for a slot of their class, and their senders take turns. While
// a class has a queue, the classes below it run at a quarter of their rate, so that none starves.
package overload
