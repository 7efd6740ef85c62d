// DOMException, of Web IDL.

/** @type {import("./install.js").Host} */
let host;

/** @param {typeof host} given */
export function connect(given) {
  host = given;
  host.defineInterface(DOMException);
  constants.forEach((name, index) => {
    const constant = { value: index + 1, enumerable: true };
    Object.defineProperty(DOMException, `${name}_ERR`, constant);
    Object.defineProperty(DOMException.prototype, `${name}_ERR`, constant);
  });
  return { DOMException };
}

// Both lists are in the order of the legacy codes, from 1. Three codes have no name.
const constants = [
  "INDEX_SIZE", "DOMSTRING_SIZE", "HIERARCHY_REQUEST", "WRONG_DOCUMENT", "INVALID_CHARACTER",
  "NO_DATA_ALLOWED", "NO_MODIFICATION_ALLOWED", "NOT_FOUND", "NOT_SUPPORTED", "INUSE_ATTRIBUTE",
  "INVALID_STATE", "SYNTAX", "INVALID_MODIFICATION", "NAMESPACE", "INVALID_ACCESS", "VALIDATION",
  "TYPE_MISMATCH", "SECURITY", "NETWORK", "ABORT", "URL_MISMATCH", "QUOTA_EXCEEDED", "TIMEOUT",
  "INVALID_NODE_TYPE", "DATA_CLONE",
];
const names = [
  "IndexSize", null, "HierarchyRequest", "WrongDocument", "InvalidCharacter",
  null, "NoModificationAllowed", "NotFound", "NotSupported", "InUseAttribute",
  "InvalidState", "Syntax", "InvalidModification", "Namespace", "InvalidAccess", null,
  "TypeMismatch", "Security", "Network", "Abort", "URLMismatch", "QuotaExceeded", "Timeout",
  "InvalidNodeType", "DataClone",
];

class DOMException extends Error {
  #message;
  #name;

  constructor(message = "", name = "Error") {
    super();
    this.#message = `${message}`;
    this.#name = `${name}`;
  }

  /** @override */
  get name() {
    return this.#name;
  }

  /** @override */
  get message() {
    return this.#message;
  }

  get code() {
    return names.findIndex((name) => name !== null && `${name}Error` === this.#name) + 1;
  }
}
