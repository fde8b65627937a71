// Package pause provides cancelable sleeps and exponential backoff.
package pause
