// Command cmd runs the test plugin on loop devices. Package csiplugin describes its environment variables.
package main
