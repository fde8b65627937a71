// Package variable implements `drover var`, including the import of variables from other systems.
package variable
