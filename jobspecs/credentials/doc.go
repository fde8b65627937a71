// Package credentials recognizes passwords in environment variables, by their names and by their place in a URL or a
// connection string.
package credentials
