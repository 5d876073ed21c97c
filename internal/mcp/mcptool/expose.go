package mcptool

// KeepsExiting starts the error message with which countersign mcp expose reports a program that it cannot restart.
const KeepsExiting = "the program keeps exiting"
