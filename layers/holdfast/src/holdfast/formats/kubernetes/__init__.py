"""Decode the Kubernetes objects that API servers store in etcd. Bad data raises DamagedError. Start with stored.py.

etcd_key    the parts of a key: resource, namespace, name
    stored      the encoding of a value (protobuf, JSON, CBOR, encrypted), and its kind and metadata
    wire, messages, decoder    protobuf: the wire format, the message schemas, and decoding to JSON
    cbor        custom resources stored as CBOR
    served      conversions that an API server applies before serving an object
    tables      field numbers and names of the built-in kinds, a module for each topic
    kinds, selector    object selection: kubectl's names for kinds, and label selectors
    encryption  keys of an EncryptionConfiguration, and decryption
    timeline    the versions of a key over many backups
    masking     hiding the values of Secrets, and the credentials in other kinds
    difference  changed fields between two versions of an object, and their managers

Every kind uses the same metadata message, so objects of unknown kinds can be listed and compared too.
"""
