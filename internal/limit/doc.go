// Package limit keeps one client from using up a resource that all clients share: connections, slots for
// expensive work, or the log. Its memory use is proportional to what is in use, not to the number of
// clients seen.
package limit
