"""What concerns all clusters: their registry, status, drills, evidence and recovery. Start with registry/."""
