/// Runs the scripts of one database, one at a time.
package protocol ScriptEngine: AnyObject {}
