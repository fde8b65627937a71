// Package cache implements the response cache of the API server.
package cache
