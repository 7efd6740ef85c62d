// Ends a process of Node.js before it connects to any address but 127.0.0.1. Load it with --import.
import { writeSync } from "node:fs";
import { Socket } from "node:net";

const connect = Socket.prototype.connect;

/** @param {any[]} args */
Socket.prototype.connect = function (...args) {
  const options = Array.isArray(args[0]) ? args[0][0] : args[0];
  if (options.path || options.host !== "127.0.0.1") {
    writeSync(2, `stopped before a connection to ${options.path ?? options.host}\n`);
    process.exit(97);
  }
  return Reflect.apply(connect, this, args);
};
