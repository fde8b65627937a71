// Package order has the keys, comparisons and the ordered set that the deciders share.
package order
