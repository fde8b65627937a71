// Package gittools lists what the leader uses outside its process for the stacks that follow Git. A simulation replaces
// these tools through the agent's context, without an exported name in the agent's packages.
package gittools
