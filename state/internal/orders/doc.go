// Package orders keeps ACME orders within the rate limits of Let's Encrypt, which other CAs resemble.
//
// Its types are stored in rows, so their methods return modified copies, and those that apply calls are frozen for each
// feature level. Dates are wall-clock times in nanoseconds since the Unix epoch.
package orders
