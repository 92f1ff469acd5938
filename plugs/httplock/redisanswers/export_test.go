package redisanswers

// Patience lets tests on real servers wait for the limits however busy the machine is.
var Patience = &patience
