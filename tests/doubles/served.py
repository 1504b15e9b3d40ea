"""A fork server that saves frequently called programs the cost of starting Python each time.

`call` hands a program's arguments, environment, folder and streams to a server that has imported the program already;
the server runs it in a forked child and returns the exit code. The first call finds no server, starts one and
runs the program itself. A server exits after 30 s without a call. When the caller is killed, so is the child.

`python -S -c 'from doubles.served import call; call()' SOCKET MODULE ARGUMENT...` runs `main()` of doubles.MODULE.
The server first calls the module's `warm_up()`, if it has one.
"""

# Every call pays for the imports of `call`, so it uses only built-in modules.

import _socket
import posix
import sys

TYPE_CHECKING = False  # typing takes longer to import than all of this
if TYPE_CHECKING:
    import socket

_IDLE_S = 30
_SIGNAL_EXIT_BASE = 128


def call() -> None:
    _, socket_path, module, *arguments = sys.argv
    connection = _socket.socket(_socket.AF_UNIX, _socket.SOCK_STREAM)
    try:
        connection.connect(socket_path)
    except OSError:
        _start_server(socket_path, module)
        raise SystemExit(_run(module, arguments)) from None
    request = repr((module, arguments, posix.getcwd(), posix.environ)).encode()
    streams = b"".join(each.to_bytes(4, sys.byteorder) for each in (0, 1, 2))
    connection.sendmsg([len(request).to_bytes(4)], [(_socket.SOL_SOCKET, _socket.SCM_RIGHTS, streams)])
    connection.sendall(request)
    code = connection.recv(1)
    posix._exit(code[0] if code else 1)  # nothing to flush: skip the interpreter's shutdown


def _run(module: str, arguments: list[str]) -> int:
    """Run the module's `main()` and return its exit code, whether it returns, raises SystemExit or crashes."""
    from importlib import import_module

    sys.argv = [module, *arguments]
    try:
        code = import_module(f"doubles.{module}").main()
    except SystemExit as stop:
        code = stop.code
    except Exception:  # noqa: BLE001 - a crash must end only this program
        import traceback

        traceback.print_exc()
        code = 1
    if isinstance(code, str):
        sys.stderr.write(f"{code}\n")
        code = 1
    sys.stdout.flush()
    sys.stderr.flush()
    return code or 0


def _start_server(socket_path: str, module: str) -> None:
    if posix.fork():
        return
    # Close the caller's streams, or their readers would wait for EOF until this server exits.
    posix.setsid()
    devnull = posix.open("/dev/null", posix.O_RDWR)
    for stream in (0, 1, 2):
        posix.dup2(devnull, stream)
    posix.closerange(3, 1024)
    posix.chdir("/")
    try:
        _serve(socket_path, module)
    finally:
        posix._exit(0)


def _serve(socket_path: str, module: str) -> None:
    import gc
    import os
    import selectors
    import socket
    from importlib import import_module

    program = import_module(f"doubles.{module}")
    if hasattr(program, "warm_up"):
        program.warm_up()
    gc.freeze()
    with socket.socket(socket.AF_UNIX) as listener, selectors.DefaultSelector() as selector:
        # If two servers start at once, both listen, and the later one takes over the socket path.
        temporary = f"{socket_path}.{os.getpid()}"
        listener.bind(temporary)
        listener.listen(64)
        os.rename(temporary, socket_path)  # noqa: PTH104
        selector.register(listener, selectors.EVENT_READ)
        selector.register(exits := _child_exits(), selectors.EVENT_READ)
        callers: dict[int, socket.socket] = {}  # by the PID of the child that serves them
        while ready := selector.select(None if callers else _IDLE_S):
            for key, _ in ready:
                if key.fileobj is listener:
                    connection = listener.accept()[0]
                    pid = _fork_child(connection, listener)
                    callers[pid] = connection
                    selector.register(connection, selectors.EVENT_READ, pid)
                elif key.fileobj == exits:
                    os.read(exits, 4096)
                else:  # the caller is gone
                    selector.unregister(key.fileobj)
                    os.kill(key.data, 9)
            while callers and (exited := os.waitpid(-1, os.WNOHANG))[0]:
                code = os.waitstatus_to_exitcode(exited[1])
                with callers.pop(exited[0]) as connection:
                    if connection in selector.get_map():
                        selector.unregister(connection)
                    _send_exit_code(connection, code if code >= 0 else _SIGNAL_EXIT_BASE - code)
        os.unlink(socket_path)  # noqa: PTH108


def _child_exits() -> int:
    """Return a descriptor that becomes readable when a child exits. Not every build of Python has `os.pidfd_open`."""
    import os
    import signal

    readable, writable = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
    signal.signal(signal.SIGCHLD, lambda _number, _frame: None)
    signal.set_wakeup_fd(writable)
    return readable


def _send_exit_code(connection: _socket.socket, code: int) -> None:
    try:
        connection.send(bytes([code]))
    except BrokenPipeError:  # the caller is gone
        return


def _fork_child(connection: "socket.socket", listener: "socket.socket") -> int:
    """Fork a child that runs the connection's request, and return its PID."""
    import ast
    import os
    import signal
    import socket

    length, streams, _, _ = socket.recv_fds(connection, 4, 3)
    request = b""
    while len(request) < int.from_bytes(length):
        request += connection.recv(1 << 20)
    if pid := os.fork():
        for each in streams:
            os.close(each)
        return pid
    code = 1
    try:
        signal.set_wakeup_fd(-1)
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        listener.close()
        connection.close()
        for stream, descriptor in enumerate(streams):
            os.dup2(descriptor, stream)
            os.close(descriptor)
        module, arguments, folder, environment = ast.literal_eval(request.decode())
        os.chdir(folder)
        os.environ.clear()
        os.environb.update(environment)
        code = _run(module, arguments)
    finally:
        os._exit(code)
