// Linking this target makes a debug build run its tests one at a time. It has no interface.
