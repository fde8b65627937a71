// Package sparse encodes values as JSON without the struct fields that have their zero value.
package sparse
