// Package limit keeps one client from using up a resource that all clients share: connections, or slots for expensive
// work. Its memory use is proportional to what is in use, not to the number of clients seen.
package limit
