// Package limit prevents one client from exhausting a resource that all clients share: connections, slots for expensive
// work, or the log. Its memory use is proportional to the resources in use, not to the number of clients seen.
package limit
